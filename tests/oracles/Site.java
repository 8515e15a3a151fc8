import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import org.apache.catalina.connector.Connector;
import org.apache.catalina.startup.Tomcat;
import org.apache.tomcat.util.net.SSLHostConfig;

/** Runs the Tomcat of servers.sh. */
void main() throws Exception {
    var tomcat = new Tomcat();
    for (var port : List.of("PORT", "TLS_PORT")) {
        var connector = new Connector();
        connector.setPort(Integer.parseInt(System.getenv(port)));
        connector.setProperty("address", "127.0.0.1");
        if (port.equals("TLS_PORT")) {
            var tls = new SSLHostConfig();
            var certificate = tls.getCertificates(true).iterator().next();
            certificate.setCertificateFile(System.getenv("CERT"));
            certificate.setCertificateKeyFile(System.getenv("KEY"));
            connector.addSslHostConfig(tls);
            connector.setProperty("SSLEnabled", "true");
            connector.setProperty("bindOnInit", "false");
        }
        tomcat.getService().addConnector(connector);
    }
    Tomcat.addServlet(tomcat.addContext("", null), "site", new HttpServlet() {
        @Override
        protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
            response.setStatus(request.getRequestURI().equals("/up") ? 200 : 503);
            response.getWriter().print("UP");
            response.flushBuffer();
        }
    }).addMapping("/");
    tomcat.start();
    tomcat.getServer().await();
}
