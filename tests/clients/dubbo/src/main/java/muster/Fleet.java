package muster;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.pojo.Instance;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.apache.dubbo.rpc.RpcException;
import org.apache.dubbo.rpc.model.FrameworkModel;

/**
 * Many providers in one JVM, each with its own SDK connections. Lines of input control them:
 * START WEB_PORT STATE ZONE DUBBO_PORT, SET WEB_PORT STATE and STOP WEB_PORT.
 */
public class Fleet {
    private enum State { WORKING, DOWN, BROKEN }

    public static void main(String[] args) throws Exception {
        Map<Integer, Host> hosts = new HashMap<>();
        Scanner input = new Scanner(System.in);
        while (input.hasNext()) {
            String command = input.next();
            int port = input.nextInt();
            switch (command) {
                case "START" -> hosts.put(port, new Host(port, State.valueOf(input.next()), input.next(), input.nextInt()));
                case "SET" -> hosts.get(port).state = State.valueOf(input.next());
                case "STOP" -> hosts.remove(port).stop();
                default -> throw new IllegalArgumentException(command);
            }
            System.out.println("command done");
        }
    }

    private static void respond(HttpExchange exchange, int status, String text) throws IOException {
        byte[] body = text.getBytes(StandardCharsets.UTF_8);
        exchange.sendResponseHeaders(status, body.length);
        exchange.getResponseBody().write(body);
        exchange.close();
    }

    /** An instance of the web service orders and, unless its Dubbo port is 0, of the Dubbo application greeter. */
    private static final class Host {
        volatile State state;
        private final Instance instance = new Instance();
        private final HttpServer web;
        private final NamingService naming;
        private final FrameworkModel dubbo;

        Host(int port, State initial, String zone, int dubboPort) throws Exception {
            state = initial;
            web = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), port), 0);
            // Apache's HTTP client would repeat a call that gets 503.
            web.createContext("/hello", call -> respond(call, state == State.BROKEN ? 500 : 200, "hello from " + port));
            web.createContext("/actuator/health", probe -> respond(probe, state == State.WORKING ? 200 : 503, state.name()));
            web.start();
            Map<String, String> metadata = Map.of("management.port", String.valueOf(port));
            dubbo = dubboPort == 0 ? null : export(port, dubboPort, metadata);

            Properties properties = new Properties();
            for (String key : new String[] {"serverAddr", "namespace", "username", "password"}) {
                properties.put(key, System.getProperty("fleet." + key));
            }
            naming = NacosFactory.createNamingService(properties);
            instance.setIp("127.0.0.1");
            instance.setPort(port);
            instance.setClusterName(zone);
            instance.setMetadata(new HashMap<>(metadata));
            naming.registerInstance("orders", instance);
        }

        private FrameworkModel export(int port, int dubboPort, Map<String, String> metadata) {
            FrameworkModel framework = new FrameworkModel();
            DubboBootstrap bootstrap = DubboBootstrap.newInstance(framework);
            ServiceConfig<Greeting> greeting = new ServiceConfig<>();
            greeting.setInterface(Greeting.class);
            greeting.setParameters(new HashMap<>(metadata));
            greeting.setRef(() -> {
                if (state == State.BROKEN) {
                    throw new RpcException(port + " is broken");
                }
                return "hello from " + port;
            });
            // Dubbo reads the metadata of an application's instance from here when it starts.
            System.setProperty("dubbo.labels", "management.port=" + port);
            bootstrap.application(new ApplicationConfig("greeter"));
            bootstrap.protocol(new ProtocolConfig("dubbo", dubboPort)).service(greeting).start();
            return framework;
        }

        void stop() throws Exception {
            naming.deregisterInstance("orders", instance);
            naming.shutDown();
            if (dubbo != null) {
                dubbo.destroy();
            }
            web.stop(0);
        }
    }
}
