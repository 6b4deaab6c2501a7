import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Runs Debezium with the properties in a file, and prints the id of each row that it delivers. Like a slow sink, it takes 1,000 a second. */
public final class PrintRows {
    private static final Pattern ID = Pattern.compile("\"after\":\\{\"id\":(\\d+)");

    private PrintRows() {}

    public static void main(String[] arguments) throws IOException {
        Properties properties = new Properties();
        try (var file = Files.newBufferedReader(Path.of(arguments[0]))) {
            properties.load(file);
        }
        try (var engine = DebeziumEngine.create(Json.class).using(properties).notifying(PrintRows::print).build()) {
            engine.run();
        }
    }

    private static void print(ChangeEvent<String, String> event) {
        Matcher id = ID.matcher(String.valueOf(event.value()));
        if (id.find()) {
            System.out.println(id.group(1));
            LockSupport.parkNanos(1_000_000);
        }
    }
}
