import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.Locale;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.postgresql.PGConnection;

/** pgjdbc with `jdbc-uri`. ../README.md describes the arguments and the output. */
public class WithJdbc {
    public static void main(String[] arguments) throws Exception {
        String uri = Files.readString(Path.of(arguments[0], "jdbc-uri"));
        if (arguments.length > 1) {
            Arrays.stream(arguments).skip(1).forEach(kind -> new Thread(() -> keepWriting(kind, uri)).start());
            return;
        }
        System.out.println(org.postgresql.util.DriverInfo.DRIVER_VERSION);
        try (var connection = DriverManager.getConnection(uri)) {
            System.out.println(query(connection, "select current_user"));
            System.out.println(query(connection, "select current_database()"));
        }
    }

    private static String query(Connection connection, String sql) throws SQLException {
        try (var statement = connection.createStatement(); var rows = statement.executeQuery(sql)) {
            rows.next();
            return rows.getString(1);
        }
    }

    private static void keepWriting(String kind, String uri) {
        while (true) {
            boolean hasWritten = false;
            try (var connection = DriverManager.getConnection(uri); var statement = connection.createStatement()) {
                if (kind.equals("listening")) {
                    statement.execute("listen wake");
                }
                while (true) {
                    report(kind, "wrote", query(connection, "select write()"));
                    hasWritten = true;
                    pause(kind, connection);
                }
            } catch (SQLException error) {
                report(kind, "failed", error.toString());
            }
            if (!hasWritten) {
                LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(100));
            }
        }
    }

    private static void pause(String kind, Connection connection) throws SQLException {
        switch (kind) {
            case "idle" -> LockSupport.parkNanos(TimeUnit.SECONDS.toNanos(2));
            case "busy" -> query(connection, "select pg_sleep(3600)::text");
            case "listening" -> connection.unwrap(PGConnection.class).getNotifications(0);
            default -> throw new IllegalArgumentException("this driver has no client of the kind " + kind);
        }
    }

    private static void report(String kind, String outcome, String detail) {
        double now = System.currentTimeMillis() / 1000.0;
        System.out.println(String.format(Locale.ROOT, "%s %.3f %s %s", kind, now, outcome, detail.replaceAll("\\s+", " ")));
    }
}
