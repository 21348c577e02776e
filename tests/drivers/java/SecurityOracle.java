import java.io.BufferedReader;
import java.io.File;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.security.KeyStore;
import java.security.URIParameter;
import java.security.cert.Certificate;
import java.util.Arrays;
import java.util.Base64;
import java.util.Optional;
import java.util.TreeMap;
import javax.net.ssl.SSLServerSocket;
import javax.net.ssl.SSLSocket;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.Configuration;
import org.apache.zookeeper.common.ClientX509Util;
import org.apache.zookeeper.common.SSLContextAndOptions;
import org.apache.zookeeper.common.ZKConfig;
import org.apache.zookeeper.util.PemReader;

/**
 * Java's key stores, Apache ZooKeeper's TLS code and Java's JAAS parser, for many cases in one JVM.
 * Each line of input is a command with arguments between tabs. The response is one line: "ok ..." or "error ...".
 */
public class SecurityOracle {
    /** TYPE FILE PASSWORD ENTRY...: an entry is ALIAS=CERT_FILE, or ALIAS=KEY_FILE,CERT_FILE,... */
    static String store(String[] args) throws Exception {
        KeyStore store = KeyStore.getInstance(args[0]);
        char[] password = args[2].toCharArray();
        store.load(null, null);
        for (String entry : Arrays.copyOfRange(args, 3, args.length)) {
            String[] parts = entry.split("[=,]");
            if (parts.length == 2) {
                store.setCertificateEntry(parts[0], certificate(parts[1]));
                continue;
            }
            Certificate[] chain = new Certificate[parts.length - 2];
            for (int i = 0; i < chain.length; i++) {
                chain[i] = certificate(parts[i + 2]);
            }
            store.setKeyEntry(parts[0], PemReader.loadPrivateKey(new File(parts[1]), Optional.empty()),
                              password, chain);
        }
        try (FileOutputStream out = new FileOutputStream(args[1])) {
            store.store(out, password);
        }
        return "";
    }

    static Certificate certificate(String path) throws Exception {
        try (FileInputStream in = new FileInputStream(path)) {
            return java.security.cert.CertificateFactory.getInstance("X.509").generateCertificate(in);
        }
    }

    static SSLContextAndOptions context(String[] settings) throws Exception {
        ZKConfig config = new ZKConfig();
        for (String setting : settings) {
            String[] pair = setting.split("=", 2);
            config.setProperty("zookeeper." + pair[0], pair[1]);
        }
        return new ClientX509Util().createSSLContextAndOptions(config);
    }

    /** KEY=VALUE...: the port of a new TLS server that responds to "ruok". */
    static String serve(String[] settings) throws Exception {
        SSLServerSocket listener = context(settings).createSSLServerSocket();
        listener.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
        Thread thread = new Thread(() -> {
            while (true) {
                try (Socket client = listener.accept()) {
                    client.setTcpNoDelay(true);
                    client.getInputStream().readNBytes(4);
                    client.getOutputStream().write("imok".getBytes(StandardCharsets.US_ASCII));
                } catch (java.io.IOException refused) {
                    continue;
                }
            }
        });
        thread.setDaemon(true);
        thread.start();
        return String.valueOf(listener.getLocalPort());
    }

    /** PORT KEY=VALUE...: sends "ruok" as a client. The result is the subject that it presented. */
    static String ask(String[] args) throws Exception {
        try (SSLSocket socket = context(Arrays.copyOfRange(args, 1, args.length)).createSSLSocket()) {
            socket.connect(new InetSocketAddress(InetAddress.getLoopbackAddress(), Integer.parseInt(args[0])));
            socket.getOutputStream().write("ruok".getBytes(StandardCharsets.US_ASCII));
            if (socket.getInputStream().readNBytes(4).length < 4) {
                throw new java.io.EOFException();
            }
            return String.valueOf(socket.getSession().getLocalPrincipal());
        }
    }

    /** FILE: the accounts of the section Server, each as Base64 of NAME:PASSWORD. */
    static String accounts(String path) throws Exception {
        Configuration file = Configuration.getInstance("JavaLoginConfig", new URIParameter(new File(path).toURI()));
        AppConfigurationEntry[] modules = file.getAppConfigurationEntry("Server");
        TreeMap<String, Object> options = new TreeMap<>();
        for (AppConfigurationEntry module : modules == null ? new AppConfigurationEntry[0] : modules) {
            options.putAll(module.getOptions());
        }
        StringBuilder result = new StringBuilder();
        options.forEach((name, value) -> {
            if (name.startsWith("user_")) {
                byte[] account = (name.substring(5) + ":" + value).getBytes(StandardCharsets.UTF_8);
                result.append(Base64.getEncoder().encodeToString(account)).append(' ');
            }
        });
        return result.toString();
    }

    static String run(String command, String[] args) throws Exception {
        switch (command) {
        case "store":
            return store(args);
        case "serve":
            return serve(args);
        case "ask":
            return ask(args);
        default:
            return accounts(args[0]);
        }
    }

    public static void main(String[] unused) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = in.readLine()) != null;) {
            String[] words = line.split("\t");
            try {
                System.out.println("ok " + run(words[0], Arrays.copyOfRange(words, 1, words.length)));
            } catch (Exception e) {
                System.out.println("error " + e.toString().replaceAll("\\s+", " "));
            }
        }
    }
}
