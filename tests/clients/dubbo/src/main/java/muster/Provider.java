package muster;

import com.sun.net.httpserver.HttpServer;
import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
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
        ServiceConfig<Greeting> greeting = new ServiceConfig<>();
        greeting.setInterface(Greeting.class);
        greeting.setRef(() -> "hello from " + RpcContext.getServiceContext().getUrl().getPort());
        DubboBootstrap.getInstance().service(greeting).start().await();
    }

    /** Responds like an actuator whose database is up while the file db exists. */
    private static void serveHealth(int port) throws IOException {
        HttpServer server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), port), 0);
        server.createContext("/actuator/health", exchange -> {
            exchange.sendResponseHeaders(new File("db").exists() ? 200 : 503, -1);
            exchange.close();
        });
        server.start();
    }
}
