/* Curator's elections, group members and locks that can be revoked, at the word of a test: java CuratorPeers HOST:PORT. A line of standard
 * input is a kind, a path and an id, which starts one; "close" and an id; or "members", which prints a line with the
 * members that Curator sees, as ID=DATA. The end of the input is the end. */
import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;
import java.util.TreeMap;
import java.util.concurrent.CountDownLatch;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderSelector;
import org.apache.curator.framework.recipes.leader.LeaderSelectorListenerAdapter;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.Revoker;
import org.apache.curator.framework.recipes.nodes.GroupMember;
import org.apache.curator.retry.ExponentialBackoffRetry;

public class CuratorPeers {
    static CuratorFramework client;
    static GroupMember member;

    static AutoCloseable start(String kind, String path, String id) throws Exception {
        if (kind.equals("latch")) {
            LeaderLatch latch = new LeaderLatch(client, path, id);
            latch.start();
            return () -> {
                latch.await(); // one that is closed as it begins to lead may make another node
                latch.close();
            };
        }
        if (kind.equals("selector")) {
            LeaderSelector selector = new LeaderSelector(client, path, new LeaderSelectorListenerAdapter() {
                @Override
                public void takeLeadership(CuratorFramework f) throws Exception {
                    new CountDownLatch(1).await(); // until it is closed
                }
            });
            selector.setId(id);
            selector.start();
            return selector;
        }
        if (kind.equals("revocable")) {
            InterProcessMutex mutex = new InterProcessMutex(client, path);
            mutex.makeRevocable(m -> System.out.println(id + " is asked"));
            mutex.acquire();
            return mutex::release;
        }
        if (kind.equals("revoke")) {
            Revoker.attemptRevoke(client, path);
            return null;
        }
        member = new GroupMember(client, path, id, ("data of " + id).getBytes());
        member.start();
        return member;
    }

    public static void main(String[] args) throws Exception {
        client = CuratorFrameworkFactory.newClient(args[0], 30000, 30000, new ExponentialBackoffRetry(100, 5));
        client.start();
        Map<String, AutoCloseable> all = new HashMap<>();
        for (Scanner in = new Scanner(System.in); in.hasNextLine();) {
            String[] words = in.nextLine().split(" ");
            if (words[0].equals("members")) {
                Map<String, String> members = new TreeMap<>();
                member.getCurrentMembers().forEach((id, data) -> members.put(id, new String(data)));
                System.out.println(members);
            } else if (words[0].equals("close")) {
                all.remove(words[1]).close();
            } else {
                all.put(words[2], start(words[0], words[1], words[2]));
            }
        }
        client.close();
        System.exit(0);
    }
}
