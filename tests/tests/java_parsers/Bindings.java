import com.alibaba.cloud.nacos.parser.NacosByteArrayResource;
import com.alibaba.cloud.nacos.parser.NacosJsonPropertySourceLoader;
import com.alibaba.cloud.nacos.utils.NacosConfigUtils;
import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import org.springframework.boot.context.config.ConfigDataEnvironmentPostProcessor;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.core.env.AbstractEnvironment;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;

/**
 * Binds contents as an application with the profile {@code prod} does. Usage: {@code java Bindings.java INPUT OUTPUT}.
 *
 * <p>Each input line is a type and a content in base64. Each output line is a {@link Db} in JSON, or {@code "fails"}.
 */
public final class Bindings {
    public record Db(
            Long poolSize,
            Long maxBytes,
            Double ratio,
            Boolean ssl,
            String url,
            String user,
            String password,
            String version,
            String mode,
            List<String> hosts,
            Map<String, String> levels) {}

    private static final ObjectMapper JACKSON =
            JsonMapper.builder().enable(JsonWriteFeature.ESCAPE_NON_ASCII).build();

    private Bindings() {}

    public static void main(String[] arguments) throws IOException {
        Path input = Path.of(arguments[0]);
        List<String> results = new ArrayList<>();
        for (String line : Files.readAllLines(input)) {
            String[] fields = line.split(" ", 2);
            ConfigurableEnvironment environment =
                    load(input.resolveSibling("content." + fields[0]), Base64.getDecoder().decode(fields[1]));
            ConfigurationPropertySources.attach(environment);
            try {
                results.add(JACKSON.writeValueAsString(Binder.get(environment).bindOrCreate("db", Db.class)));
            } catch (BindException error) {
                results.add("\"fails\"");
            }
        }
        Files.write(Path.of(arguments[1]), results);
    }

    /** Returns an environment without the variables of this process. */
    private static ConfigurableEnvironment load(Path file, byte[] content) throws IOException {
        ConfigurableEnvironment environment = new AbstractEnvironment() {};
        if (file.toString().endsWith(".json")) {
            new NacosJsonPropertySourceLoader()
                    .load("content", new NacosByteArrayResource(content))
                    .forEach(environment.getPropertySources()::addFirst);
            return environment;
        }
        String text = new String(content, StandardCharsets.UTF_8);
        Files.writeString(file, file.toString().endsWith(".yaml") ? text : NacosConfigUtils.selectiveConvertUnicode(text));
        Map<String, Object> location = Map.of("spring.config.location", file.toUri().toString());
        environment.getPropertySources().addFirst(new MapPropertySource("location", location));
        ConfigDataEnvironmentPostProcessor.applyTo(environment, null, null, "prod");
        return environment;
    }
}
