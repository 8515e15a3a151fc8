import com.alibaba.cloud.nacos.parser.NacosByteArrayResource;
import com.alibaba.cloud.nacos.parser.NacosJsonPropertySourceLoader;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.StringReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Properties;
import javax.xml.parsers.DocumentBuilder;
import javax.xml.parsers.DocumentBuilderFactory;
import org.springframework.boot.env.YamlPropertySourceLoader;
import org.xml.sax.InputSource;
import org.xml.sax.helpers.DefaultHandler;

/**
 * Parses contents as Java clients do. Usage: {@code java Verdicts.java INPUT OUTPUT}.
 *
 * <p>Each input line is a type and a content in base64. Each output line is {@code ok}, or the parser's error.
 */
public final class Verdicts {
    private static final ObjectMapper JACKSON = new ObjectMapper()
            .enable(JsonParser.Feature.ALLOW_COMMENTS)
            .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS);

    private Verdicts() {}

    public static void main(String[] arguments) throws IOException {
        List<String> verdicts = new ArrayList<>();
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            String[] fields = line.split(" ", 2);
            try {
                parse(fields[0], Base64.getDecoder().decode(fields[1]));
                verdicts.add("ok");
            } catch (Exception | StackOverflowError error) {
                verdicts.add(error.toString().replaceAll("[^ -~]+", " "));
            }
        }
        Files.write(Path.of(arguments[1]), verdicts);
    }

    private static void parse(String type, byte[] content) throws Exception {
        switch (type) {
            case "yaml" -> new YamlPropertySourceLoader().load("content", new NacosByteArrayResource(content));
            case "json" -> json(content);
            case "properties" -> properties(new String(content, StandardCharsets.UTF_8));
            case "xml" -> xml(content);
            default -> throw new AssertionError(type);
        }
    }

    /** Spring Cloud Alibaba reads only objects; applications give other values to Jackson themselves. */
    private static void json(byte[] content) throws IOException {
        try {
            new NacosJsonPropertySourceLoader().load("content", new NacosByteArrayResource(content));
        } catch (IOException | RuntimeException error) {
            JACKSON.readValue(content, Object.class);
        }
    }

    /** A byte order mark that costs a property counts as a failure, although Java goes on. */
    private static void properties(String content) throws IOException {
        if (!load(content).entrySet().containsAll(load(content.replaceFirst("^\uFEFF", "")).entrySet())) {
            throw new IOException("the byte order mark changes the first key");
        }
    }

    private static Properties load(String content) throws IOException {
        Properties properties = new Properties();
        properties.load(new StringReader(content));
        return properties;
    }

    private static void xml(byte[] content) throws Exception {
        DocumentBuilder builder = DocumentBuilderFactory.newDefaultInstance().newDocumentBuilder();
        // External DTDs and entities are empty: nothing is fetched.
        builder.setEntityResolver((publicId, systemId) -> new InputSource(new StringReader("")));
        builder.setErrorHandler(new DefaultHandler());
        builder.parse(new ByteArrayInputStream(content));
    }
}
