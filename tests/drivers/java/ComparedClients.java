/* The Curator clients of tests/chaos/comparison, whose clients.py describes their input, output and behavior. */
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.api.BackgroundCallback;
import org.apache.curator.framework.api.CuratorWatcher;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryNTimes;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ConnectStringParser;
import org.apache.zookeeper.client.HostProvider;

public class ComparedClients {
    static final long SECOND_NS = 1_000_000_000L;
    static final ScheduledExecutorService TIMER = Executors.newSingleThreadScheduledExecutor();

    /* StaticHostProvider without its shuffle, so that both ensembles see the same moves. */
    static class InOrder implements HostProvider {
        final List<InetSocketAddress> servers = new ArrayList<>();
        int current = -1, last = -1;

        InOrder(String hosts) {
            for (InetSocketAddress server : new ConnectStringParser(hosts).getServerAddresses())
                servers.add(new InetSocketAddress(server.getHostString(), server.getPort()));
        }

        public int size() {
            return servers.size();
        }

        public InetSocketAddress next(long spinDelayMs) {
            current = (current + 1) % size();
            if (current == last)
                LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(spinDelayMs));
            last = Math.max(last, 0);
            return servers.get(current);
        }

        public void onConnected() {
            last = current;
        }

        public boolean updateServerList(Collection<InetSocketAddress> addresses, InetSocketAddress connected) {
            return false;
        }
    }

    static class Client implements CuratorWatcher {
        final String root, name, style;
        final boolean locks;
        final double phase;
        final CuratorFramework curator;
        volatile boolean connected, closed;
        boolean newSession = true;

        Client(String[] words) {
            name = words[0];
            root = name.substring(0, name.lastIndexOf('/'));
            int timeoutMs = Integer.parseInt(words[2]) * 1000;
            locks = words[3].equals("lock");
            style = words[4];
            phase = Double.parseDouble(words[5]);
            curator = CuratorFrameworkFactory.builder().connectString(words[6]).ensembleTracker(false)
                .zookeeperFactory((hosts, ms, watcher, readOnly) ->
                    new ZooKeeper(hosts, ms, watcher, readOnly, new InOrder(hosts)))
                .sessionTimeoutMs(timeoutMs).connectionTimeoutMs(timeoutMs).retryPolicy(new RetryNTimes(0, 0)).build();
            curator.getConnectionStateListenable().addListener((c, state) -> changed(state));
            curator.start();
        }

        void report(String what) {
            System.out.println(name + " " + System.nanoTime() / 1e9 + " " + what);
        }

        void changed(ConnectionState state) {
            connected = state.isConnected();
            report(connected ? "connected" : state == ConnectionState.LOST ? "expired" : "disconnected");
            newSession |= state == ConnectionState.LOST;
            if (!connected)
                return;
            try {
                if (locks && newSession)
                    curator.create().withMode(CreateMode.EPHEMERAL).inBackground().forPath(name);
                newSession = false;
                read();
            } catch (Exception e) {
                e.printStackTrace();
            }
        }

        void read() throws Exception {
            BackgroundCallback done = (c, result) -> {
                if (result.getResultCode() == 0)
                    report("seen " + new String(result.getData()));
            };
            if (style.equals("watcher"))
                curator.getData().usingWatcher(this).inBackground(done).forPath(root + "/events");
            else
                curator.getData().inBackground(done).forPath(root + "/events");
        }

        @Override
        public void process(WatchedEvent event) throws Exception {
            if (event.getType() == Watcher.Event.EventType.NodeDataChanged)
                read();
        }

        void write() {
            if (closed)
                return;
            if (!connected) {
                TIMER.schedule(this::write, 1, TimeUnit.SECONDS);
                return;
            }
            report("sent");
            try {
                curator.setData().inBackground((c, result) -> written(result.getResultCode() == 0)).forPath(root);
            } catch (Exception e) {
                written(false);
            }
        }

        void written(boolean succeeded) {
            report(succeeded ? "answered" : "failed");
            TIMER.schedule(this::write, 1, TimeUnit.SECONDS);
        }

        void begin(double start) {
            long delayNs = (long) ((start + phase) * SECOND_NS) - System.nanoTime();
            if (style.equals("writer"))
                TIMER.schedule(this::write, delayNs, TimeUnit.NANOSECONDS);
            else
                TIMER.schedule(() -> {
                    read();
                    return null;
                }, delayNs, TimeUnit.NANOSECONDS);
        }

        void close() {
            closed = true;
            curator.close();
        }
    }

    public static void main(String[] args) throws Exception {
        List<Client> clients = new ArrayList<>();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null;) {
            String[] words = line.split(" ");
            if (words[0].equals("begin")) {
                clients.forEach(client -> client.begin(Double.parseDouble(words[1])));
            } else if (words[0].equals("leave")) {
                // A closing client sleeps while it holds a lock of all clients, so new ones would miss their pings.
                List<Thread> closing = clients.stream().map(client -> new Thread(client::close)).toList();
                closing.forEach(Thread::start);
                for (Thread thread : closing)
                    thread.join();
                clients.clear();
            } else {
                clients.add(new Client(words));
            }
        }
        System.exit(0);
    }
}
