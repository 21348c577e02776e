/* Holds a Curator LeaderLatch: java LatchHolder HOST:PORT PATH.
 * Prints "leader", "not leader" and every connection state. For each line of input it writes a znode
 * and prints "holds true" or "holds false". Exits at the end of its input. */
import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderLatchListener;
import org.apache.curator.retry.RetryNTimes;

public class LatchHolder {
    public static void main(String[] args) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.builder().connectString(args[0]).ensembleTracker(false)
            .sessionTimeoutMs(30000).retryPolicy(new RetryNTimes(10, 200)).build();
        client.getConnectionStateListenable().addListener((c, state) -> System.out.println(state));
        client.start();
        client.blockUntilConnected();
        LeaderLatch latch = new LeaderLatch(client, args[1]);
        latch.addListener(new LeaderLatchListener() {
            @Override
            public void isLeader() {
                System.out.println("leader");
            }

            @Override
            public void notLeader() {
                System.out.println("not leader");
            }
        });
        latch.start();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        while (in.readLine() != null) {
            client.setData().forPath(args[1]);
            System.out.println("holds " + latch.hasLeadership());
        }
        System.exit(0);
    }
}
