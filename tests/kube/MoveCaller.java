/* Calls a name through Curator's ServiceProvider: java MoveCaller HOST:PORT NAME. As the callers of move_programs.py,
 * it calls until the first failure, without a retry, and prints each response. */
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryForever;
import org.apache.curator.x.discovery.ServiceDiscovery;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;
import org.apache.curator.x.discovery.ServiceProvider;

public class MoveCaller {
    private static final int TIMEOUT_MS = 30_000;
    private static final int PAUSE_MS = 10;

    /* Uses a plain socket, because Java's HTTP clients repeat a failed GET. */
    static char get(ServiceInstance<Void> instance) throws IOException {
        try (Socket socket = new Socket()) {
            socket.connect(new InetSocketAddress(instance.getAddress(), instance.getPort()), TIMEOUT_MS);
            socket.setSoTimeout(TIMEOUT_MS);
            socket.getOutputStream().write("GET / HTTP/1.0\r\n\r\n".getBytes(StandardCharsets.US_ASCII));
            String response = new String(socket.getInputStream().readAllBytes(), StandardCharsets.US_ASCII);
            if (!response.contains(" 200 ")) {
                throw new IOException("unexpected response from " + instance + ": " + response);
            }
            return response.charAt(response.length() - 1);
        }
    }

    public static void main(String[] args) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.newClient(args[0], new RetryForever(100));
        client.start();
        ServiceDiscovery<Void> discovery =
            ServiceDiscoveryBuilder.builder(Void.class).client(client).basePath("/services").build();
        discovery.start();
        ServiceProvider<Void> provider = discovery.serviceProviderBuilder().serviceName(args[1]).build();
        provider.start();
        while (true) {
            System.out.print(get(provider.getInstance()));
            System.out.flush();
            Thread.sleep(PAUSE_MS);
        }
    }
}
