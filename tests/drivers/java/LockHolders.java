/* Curator's locks, each taken again and again until standard input ends: java LockHolders HOSTS ROOT FOLDER LONGEST_MS.
 * KIND's lock is ROOT/KIND, for each KIND that has a file in FOLDER. Whoever has it takes a record lock on a byte of
 * FOLDER/KIND, one of two for a semaphore, without waiting, and prints "KIND", or "KIND overlap" if others have that. He holds it for up to LONGEST_MS, mostly far less, and as
 * Curator's documentation demands, no longer than his connection lasts. */
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderSelector;
import org.apache.curator.framework.recipes.leader.LeaderSelectorListenerAdapter;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.locks.Lease;
import org.apache.curator.retry.ExponentialBackoffRetry;

public class LockHolders {
    static final Object connection = new Object(); // is notified when it breaks
    static boolean connected;
    static Path folder;
    static long longestMs;

    interface Turn {
        void take() throws Exception;
    }

    interface Holder {
        void hold(Turn turn) throws Exception;
    }

    /* What a holder of this lock does with it. */
    static Turn turn(String kind, boolean shared) {
        return () -> {
            synchronized (connection) {
                if (!connected)
                    return;
                try (FileChannel judge = FileChannel.open(folder.resolve(kind), StandardOpenOption.READ, StandardOpenOption.WRITE)) {
                    boolean alone = judge.tryLock(0, 1, shared) != null || (kind.equals("semaphore") && judge.tryLock(1, 1, shared) != null);
                    System.out.println(alone ? kind : kind + " overlap");
                    connection.wait(5 + (long)(longestMs * Math.pow(Math.random(), 8)));
                }
            }
        };
    }

    static void start(String kind, boolean shared, Holder holder) {
        if (!Files.exists(folder.resolve(kind)))
            return;
        Turn turn = turn(kind, shared);
        Thread t = new Thread(() -> {
            while (true) {
                try {
                    holder.hold(turn);
                } catch (Exception e) {
                    e.printStackTrace();
                }
            }
        });
        t.setDaemon(true);
        t.start();
    }

    static Holder of(InterProcessLock lock) {
        return turn -> {
            lock.acquire();
            try {
                turn.take();
            } finally {
                lock.release();
            }
        };
    }

    public static void main(String[] args) throws Exception {
        CuratorFramework c = CuratorFrameworkFactory.newClient(args[0], 30000, 30000, new ExponentialBackoffRetry(100, 5));
        c.getConnectionStateListenable().addListener((client, state) -> {
            synchronized (connection) {
                connected = state.isConnected();
                connection.notifyAll();
            }
        });
        c.start();
        String root = args[1];
        folder = Path.of(args[2]);
        longestMs = Long.parseLong(args[3]);
        start("mutex", false, of(new InterProcessMutex(c, root + "/mutex")));
        start("control", false, of(new InterProcessMutex(c, root + "/control")));
        start("read", true, of(new InterProcessReadWriteLock(c, root + "/read").readLock()));
        start("write", false, of(new InterProcessReadWriteLock(c, root + "/write").writeLock()));
        InterProcessSemaphoreV2 semaphore = new InterProcessSemaphoreV2(c, root + "/semaphore", 2);
        start("semaphore", false, turn -> {
            try (Lease lease = semaphore.acquire()) {
                turn.take();
            }
        });
        start("latch", false, turn -> {
            try (LeaderLatch latch = new LeaderLatch(c, root + "/latch")) {
                latch.start();
                latch.await();
                turn.take();
            }
        });
        Turn lead = turn("selector", false);
        LeaderSelector selector = new LeaderSelector(c, root + "/selector", new LeaderSelectorListenerAdapter() {
            @Override
            public void takeLeadership(CuratorFramework f) throws Exception {
                lead.take();
            }
        });
        selector.autoRequeue();
        if (Files.exists(folder.resolve("selector")))
            selector.start();
        while (System.in.read() >= 0)
            ;
        System.exit(0);
    }
}
