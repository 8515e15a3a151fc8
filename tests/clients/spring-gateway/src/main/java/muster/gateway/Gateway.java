package muster.gateway;

import java.util.List;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.gateway.route.RouteLocator;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import reactor.core.publisher.Mono;

/** A gateway whose routes all come from the discovery locator. */
@SpringBootApplication
@RestController
public class Gateway {
    private final RouteLocator routes;

    Gateway(RouteLocator routes) {
        this.routes = routes;
    }

    public static void main(String[] args) {
        SpringApplication.run(Gateway.class, args);
    }

    /** Returns the service of each route in use. */
    @GetMapping("/routes")
    Mono<List<String>> services() {
        return routes.getRoutes().map(route -> route.getUri().getHost()).collectList();
    }
}
