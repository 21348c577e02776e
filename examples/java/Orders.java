// Orders.java - a web service that registers itself as `orders`, and answers each request by calling another Service.
// It uses only Apache Curator; see docs/java-go.md.
//
//   java -cp JARS Orders.java ZOOKEEPER ADDRESS PORT SERVICE
//   java -cp JARS Orders.java 127.0.0.1:2181 127.0.0.1 8000 cart.shop
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.URISyntaxException;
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
import org.apache.curator.x.discovery.details.InstanceSerializer;
import org.apache.curator.x.discovery.details.JsonInstanceSerializer;
import org.apache.zookeeper.CreateMode;

public class Orders {
    static final int SESSION_TIMEOUT_MS = 10_000; // how long a killed program stays listed
    static final int LINGER_MS = 6_000; // longer than the 5 s for which DNS answers are cached
    static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    // Curator's own serializer fails on a payload whose class it lacks, such as Spring Cloud's. This one reads only
    // what a caller needs. The provider leaves out instances that are not enabled.
    static class AnyPayload implements InstanceSerializer<Void> {
        static final ObjectMapper JSON = new ObjectMapper();

        @Override
        public byte[] serialize(ServiceInstance<Void> instance) throws Exception {
            return new JsonInstanceSerializer<>(Void.class).serialize(instance);
        }

        @Override
        public ServiceInstance<Void> deserialize(byte[] bytes) throws Exception {
            JsonNode json = JSON.missingNode();
            try {
                json = JSON.readTree(bytes);
            } catch (IOException e) { // one bad znode must not hide the other instances
                System.err.println("ignoring an invalid registration: " + e);
            }
            String status = json.at("/payload/metadata/instance_status").asText(""); // of Spring Cloud
            String address = json.path("address").asText("");
            int port = json.path("port").asInt(), sslPort = json.path("sslPort").asInt();
            boolean enabled = json.path("enabled").asBoolean(true)
                              && (status.isEmpty() || status.equalsIgnoreCase("UP"))
                              && json.at("/metadata/weight").asInt(100) != 0 // of `quoll member --weight`
                              && !address.isEmpty() && (port > 0 || sslPort > 0);
            return ServiceInstance.<Void>builder().name(json.path("name").asText()).id(json.path("id").asText())
                .address(address).port(port).sslPort(sslPort).enabled(enabled).build();
        }
    }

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
                                           .serializer(new AnyPayload()).build()
                                           .serviceProviderBuilder().serviceName(args[3]).build();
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
        String path = "/services/orders/" + self.getId();
        PersistentNode registration = new PersistentNode(zk, CreateMode.EPHEMERAL, false, path,
                                                         new AnyPayload().serialize(self));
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
        Exception failure = new IOException("the Service has no instance");

        Collections.shuffle(instances);
        for (ServiceInstance<Void> instance : instances.subList(0, Math.min(2, instances.size()))) {
            boolean tls = instance.getPort() <= 0 || instance.getPort().equals(instance.getSslPort());
            try {
                URI uri = new URI(tls ? "https" : "http", null, instance.getAddress(),
                                  tls ? instance.getSslPort() : instance.getPort(), "/", null, null);
                return HTTP.send(HttpRequest.newBuilder(uri).timeout(Duration.ofSeconds(5)).build(),
                                 HttpResponse.BodyHandlers.ofString());
            } catch (IOException | URISyntaxException | IllegalArgumentException e) {
                failure = e;
            }
        }
        throw failure;
    }
}
