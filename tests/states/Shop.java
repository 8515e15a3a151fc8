import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;

/** A Dubbo provider with one worker ("provide"), or a consumer that occupies it for some milliseconds. */
public class Shop {
    public interface Work {
        void sleep(long millis) throws InterruptedException;
    }

    public static class Worker implements Work {
        public void sleep(long millis) throws InterruptedException {
            System.out.println("sleeps " + millis);
            Thread.sleep(millis);
        }
    }

    public static void main(String[] args) throws InterruptedException {
        if (args[0].equals("provide")) {
            provide();
        } else {
            consume(Long.parseLong(args[0]));
        }
    }

    static void provide() throws InterruptedException {
        ProtocolConfig protocol = new ProtocolConfig("dubbo", 20880);
        protocol.setAccepts(10);
        protocol.setThreads(1);
        protocol.setDispatcher("message");
        ServiceConfig<Work> service = new ServiceConfig<>();
        service.setInterface(Work.class);
        service.setRef(new Worker());
        service.setProtocol(protocol);
        service.setRegistry(new RegistryConfig("N/A"));
        service.export();
        Thread.currentThread().join();
    }

    static void consume(long millis) throws InterruptedException {
        ReferenceConfig<Work> reference = new ReferenceConfig<>();
        reference.setInterface(Work.class);
        reference.setUrl("dubbo://127.0.0.1:20880");
        reference.setTimeout(10_000);
        reference.get().sleep(millis);
        Runtime.getRuntime().halt(0);
    }
}
