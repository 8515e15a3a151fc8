package muster;

import com.sun.net.httpserver.HttpServer;
import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.apache.dubbo.rpc.RpcContext;

/** A service: says hello, and from which port. */
public class Provider {
    public static void main(String[] args) throws IOException {
        Integer managementPort = Integer.getInteger("management.port");
        if (managementPort != null) {
            serveHealth(managementPort);
        }
        DubboBootstrap bootstrap = DubboBootstrap.getInstance().service(greeting());
        // Dubbo registers each version as it does another interface.
        for (int version = 1; version < Integer.getInteger("interfaces", 1); version++) {
            ServiceConfig<Greeting> other = greeting();
            other.setVersion(Integer.toString(version));
            bootstrap.service(other);
        }
        bootstrap.start().await();
    }

    private static ServiceConfig<Greeting> greeting() {
        ServiceConfig<Greeting> greeting = new ServiceConfig<>();
        greeting.setInterface(Greeting.class);
        greeting.setRef(() -> "hello from " + RpcContext.getServiceContext().getUrl().getPort());
        return greeting;
    }

    /** Responds like an actuator whose database is up while the file db exists, and counts those requests. */
    private static void serveHealth(int port) throws IOException {
        HttpServer server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), port), 0);
        AtomicInteger requests = new AtomicInteger();
        server.createContext("/requests", exchange -> {
            byte[] count = requests.toString().getBytes();
            exchange.sendResponseHeaders(200, count.length);
            exchange.getResponseBody().write(count);
            exchange.close();
        });
        server.createContext("/actuator/health", exchange -> {
            requests.incrementAndGet();
            exchange.sendResponseHeaders(new File("db").exists() ? 200 : 503, -1);
            exchange.close();
        });
        server.start();
    }
}
