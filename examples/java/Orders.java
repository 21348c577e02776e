// Orders.java - a web service that registers itself as `orders`, and answers each request by calling another Service.
// It uses only Apache Curator; see docs/java-go.md.
//
//   java -cp JARS Orders.java ZOOKEEPER ADDRESS PORT SERVICE
//   java -cp JARS Orders.java 127.0.0.1:2181 127.0.0.1 8000 cart.shop
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.nodes.PersistentNode;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;
import org.apache.curator.x.discovery.ServiceProvider;
import org.apache.curator.x.discovery.details.JsonInstanceSerializer;
import org.apache.zookeeper.CreateMode;

public class Orders {
    static final int SESSION_TIMEOUT_MS = 10_000; // how long a killed program stays listed
    static final int LINGER_MS = 6_000; // longer than the 5 s for which DNS answers are cached
    static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    public static void main(String[] args) throws Exception {
        if (args.length != 4) {
            System.err.println("usage: Orders ZOOKEEPER ADDRESS PORT SERVICE");
            System.exit(2);
        }
        String address = args[1];
        int port = Integer.parseInt(args[2]);
        CuratorFramework zk = CuratorFrameworkFactory.newClient(args[0], SESSION_TIMEOUT_MS, 3_000,
                                                                new ExponentialBackoffRetry(500, 2));
        zk.start();
        ServiceProvider<Void> callee = ServiceDiscoveryBuilder.builder(Void.class).client(zk).basePath("/services")
                                           .build().serviceProviderBuilder().serviceName(args[3]).build();
        callee.start();

        // First open the port, then register.
        ExecutorService workers = Executors.newFixedThreadPool(16);
        HttpServer server = HttpServer.create(new InetSocketAddress(address, port), 0);
        server.setExecutor(workers);
        server.createContext("/", exchange -> respond(exchange, callee));
        server.start();

        // A PersistentNode is created again whenever it disappears. ServiceDiscovery.registerService does that only on
        // reconnection, when the znode of the expired session may still exist.
        ServiceInstance<Void> self = ServiceInstance.<Void>builder().name("orders").address(address).port(port).build();
        PersistentNode registration = new PersistentNode(zk, CreateMode.EPHEMERAL, false, "/services/orders/" + self.getId(),
                                                         new JsonInstanceSerializer<>(Void.class).serialize(self));
        registration.start();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> stop(registration, server, workers, zk)));
    }

    // First deregister, then serve the callers that have not noticed yet, then finish the requests in progress.
    static void stop(PersistentNode registration, HttpServer server, ExecutorService workers, CuratorFramework zk) {
        try {
            registration.close();
        } catch (IOException e) {
            System.err.println("cannot deregister; the registration ends with the session: " + e);
        }
        try {
            Thread.sleep(LINGER_MS);
            workers.shutdown();
            workers.awaitTermination(10, TimeUnit.SECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        server.stop(0);
        zk.close();
    }

    static void respond(HttpExchange exchange, ServiceProvider<Void> callee) throws IOException {
        int status;
        String text;
        try {
            HttpResponse<String> response = call(callee);
            status = response.statusCode();
            text = response.body();
        } catch (Exception e) {
            status = 502;
            text = e + "\n";
        }
        byte[] body = ("orders: " + text).getBytes("UTF-8");
        exchange.sendResponseHeaders(status, body.length);
        exchange.getResponseBody().write(body);
        exchange.close();
    }

    // Tries a second instance if the first one does not respond. A response such as 404 is not retried.
    static HttpResponse<String> call(ServiceProvider<Void> callee) throws Exception {
        var instances = new ArrayList<>(callee.getAllInstances()); // from memory, also while ZooKeeper is unreachable
        IOException failure = new IOException("the Service has no instance");

        Collections.shuffle(instances);
        for (ServiceInstance<Void> instance : instances.subList(0, Math.min(2, instances.size()))) {
            URI uri = new URI("http", null, instance.getAddress(), instance.getPort(), "/", null, null);
            try {
                return HTTP.send(HttpRequest.newBuilder(uri).timeout(Duration.ofSeconds(5)).build(),
                                 HttpResponse.BodyHandlers.ofString());
            } catch (IOException e) {
                failure = e;
            }
        }
        throw failure;
    }
}
