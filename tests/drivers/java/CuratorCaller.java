/* Calls services in turn through Curator's ServiceProvider, without a retry: java CuratorCaller HOST:PORT BASE NAME...
 * Prints a line for each lost call, and runs until it is killed. */
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashMap;
import java.util.Map;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.curator.x.discovery.ServiceDiscovery;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;
import org.apache.curator.x.discovery.ServiceProvider;

public class CuratorCaller {
    static final int PAUSE_MS = 20, TIMEOUT_MS = 10000;

    public static void main(String[] args) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.newClient(args[0], new ExponentialBackoffRetry(100, 5));
        client.start();
        ServiceDiscovery<Void> discovery =
                ServiceDiscoveryBuilder.builder(Void.class).client(client).basePath(args[1]).build();
        discovery.start();
        Map<String, ServiceProvider<Void>> providers = new LinkedHashMap<>();
        for (int i = 2; i < args.length; i++) {
            providers.put(args[i], discovery.serviceProviderBuilder().serviceName(args[i]).build());
            providers.get(args[i]).start();
        }
        while (true) {
            for (String name : providers.keySet()) {
                call(name, providers.get(name).getInstance());
                Thread.sleep(PAUSE_MS);
            }
        }
    }

    static void call(String name, ServiceInstance<Void> instance) {
        try (Socket socket = new Socket(instance.getAddress(), instance.getPort())) {
            socket.setSoTimeout(TIMEOUT_MS);
            socket.getOutputStream().write("GET /curator HTTP/1.0\r\n\r\n".getBytes(StandardCharsets.US_ASCII));
            String response = new String(socket.getInputStream().readAllBytes(), StandardCharsets.US_ASCII);
            if (!response.startsWith("HTTP/1.1 200")) {
                throw new IllegalStateException("response: " + response.lines().findFirst().orElse(""));
            }
        } catch (Exception e) {
            System.out.println(System.nanoTime() / 1e9 + " " + name + " "
                    + (instance == null ? null : instance.getAddress()) + " " + e);
        }
    }
}
