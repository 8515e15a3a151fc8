package muster;

import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.api.naming.pojo.Instance;
import com.alibaba.nacos.api.naming.pojo.Service;
import com.alibaba.nacos.api.naming.pojo.healthcheck.AbstractHealthChecker;
import com.alibaba.nacos.api.naming.pojo.maintainer.ClusterInfo;
import com.alibaba.nacos.api.selector.NoneSelector;
import com.alibaba.nacos.common.utils.VersionUtils;
import com.alibaba.nacos.maintainer.client.config.ConfigMaintainerFactory;
import com.alibaba.nacos.maintainer.client.config.ConfigMaintainerService;
import com.alibaba.nacos.maintainer.client.naming.NamingMaintainerFactory;
import com.alibaba.nacos.maintainer.client.naming.NamingMaintainerService;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;

/** Administers an empty node with the admin SDK, and prints "result TAB outcome TAB feature" for each feature. */
public final class Maintainer {
    private static final String GROUP = "DEFAULT_GROUP";
    private static final String NAMESPACE = "shop";
    private static final String IP = "127.0.0.1";

    private Maintainer() {}

    private interface Scenario {
        void run() throws NacosException;
    }

    /** Takes the node's address, a user name and a password. */
    public static void main(String[] arguments) throws NacosException {
        Properties properties = new Properties();
        properties.putAll(Map.of("serverAddr", arguments[0], "username", arguments[1], "password", arguments[2]));
        NamingMaintainerService naming = NamingMaintainerFactory.createNamingMaintainerService(properties);
        ConfigMaintainerService config = ConfigMaintainerFactory.createConfigMaintainerService(properties);
        System.out.println("version " + VersionUtils.version);
        cluster(naming);
        services(naming);
        instances(naming);
        configurations(config);
        // The SDK's threads would keep the JVM running.
        System.exit(0);
    }

    private static void cluster(NamingMaintainerService naming) {
        prove("liveness and members", () -> {
            expect(true, naming.liveness());
            expect(1, naming.listClusterNodes("", "").size());
        });
        prove("namespaces: create, update, read", () -> {
            naming.createNamespace(NAMESPACE, "Shop", "old");
            naming.updateNamespace(NAMESPACE, "Shop", "new");
            expect("new", naming.getNamespace(NAMESPACE).getNamespaceDesc());
        });
    }

    private static void services(NamingMaintainerService naming) {
        prove("services: create, update, list, remove", () -> {
            naming.createService("stock");
            naming.updateService("stock", Map.of("team", "a"), 0.5f, new NoneSelector());
            expect(Map.of("team", "a"), naming.getServiceDetail("stock").getMetadata());
            expect("stock", naming.listServices("public", "", "", false, 1, 10).getPageItems().get(0).getName());
            naming.removeService("stock");
            expect(0, naming.listServices("public", "", "", false, 1, 10).getTotalCount());
        });
    }

    private static void instances(NamingMaintainerService naming) {
        Service service = new Service();
        service.setNamespaceId(NAMESPACE);
        service.setGroupName(GROUP);
        service.setName("orders");
        service.setEphemeral(false);
        Instance first = instance(1);
        Instance second = instance(2);
        prove("cluster settings", () -> {
            naming.createService(service);
            ClusterInfo cluster = new ClusterInfo();
            cluster.setClusterName("DEFAULT");
            cluster.setHealthChecker(new AbstractHealthChecker.None());
            cluster.setMetadata(Map.of("zone", "a"));
            expect("ok", naming.updateCluster(service, cluster));
        });
        prove("instances: register, update, list", () -> {
            naming.registerInstance(service, first);
            naming.registerInstance(service, second);
            first.setWeight(3);
            naming.updateInstance(service, first);
            expect(3.0, naming.getInstanceDetail(service, first).getWeight());
            var listed = naming.listServicesWithDetail(NAMESPACE).getPageItems().get(0).getClusterMap().get("DEFAULT");
            expect(2, listed.getHosts().size());
            expect(Map.of("zone", "a"), listed.getMetadata());
        });
        prove("instances: metadata in batches", () -> {
            expect(1, naming.batchUpdateInstanceMetadata(service, List.of(second), Map.of("k", "v")).getUpdated().size());
            expect(Map.of("k", "v"), naming.getInstanceDetail(service, second).getMetadata());
        });
        prove("instances: set health, deregister", () -> {
            second.setHealthy(false);
            naming.updateInstanceHealthStatus(service, second);
            expect(1, naming.listInstances(service, "DEFAULT", true).size());
            naming.deregisterInstance(service, second);
            expect(1, naming.listInstances(service, "DEFAULT", false).size());
        });
    }

    private static void configurations(ConfigMaintainerService config) {
        prove("configurations: publish, read, search, history", () -> {
            config.publishConfig("a.txt", GROUP, NAMESPACE, "one");
            config.publishConfig("a.txt", GROUP, NAMESPACE, "two");
            expect("two", config.getConfig("a.txt", GROUP, NAMESPACE).getContent());
            expect(1, config.searchConfigs("a.", GROUP, NAMESPACE).getTotalCount());
            expect(2, config.listConfigHistory("a.txt", GROUP, NAMESPACE, 1, 10).getTotalCount());
        });
        prove("configurations: delete", () -> {
            config.deleteConfig("a.txt", GROUP, NAMESPACE);
            expect(0, config.listConfigs(NAMESPACE).getTotalCount());
        });
    }

    private static Instance instance(int port) {
        Instance instance = new Instance();
        instance.setIp(IP);
        instance.setPort(port);
        instance.setClusterName("DEFAULT");
        instance.setEphemeral(false);
        return instance;
    }

    private static void prove(String feature, Scenario scenario) {
        String outcome = "works";
        try {
            scenario.run();
        } catch (NacosException | RuntimeException error) {
            error.printStackTrace();
            outcome = "fails";
        }
        System.out.println(String.join("\t", "result", outcome, feature));
    }

    private static void expect(Object expected, Object actual) {
        if (!Objects.equals(expected, actual)) {
            throw new IllegalStateException("expected " + expected + ", got " + actual);
        }
    }
}
