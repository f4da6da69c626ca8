package sabot.bench;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.table.functions.FunctionContext;
import org.apache.flink.table.functions.ScalarFunction;

/** Functions that queries.sql needs and Flink does not have. */
public final class Functions {
    private Functions() {}

    /** Counts a letter in a text. */
    public static final class CountChar extends ScalarFunction {
        public long eval(String text, String letter) {
            long n = 0;
            char c = letter.charAt(0);
            for (int i = 0; i < text.length(); i++) {
                if (text.charAt(i) == c) {
                    n++;
                }
            }
            return n;
        }
    }

    /** Returns the value of a key in side_input.csv, which it keeps in memory, or null. */
    public static final class SideInput extends ScalarFunction {
        private final String path;
        private transient Map<Long, String> values;

        public SideInput(String path) {
            this.path = path;
        }

        @Override
        public void open(FunctionContext context) throws Exception {
            values = new HashMap<>();
            for (String line : Files.readAllLines(Path.of(path))) {
                int comma = line.indexOf(',');
                if (comma > 0 && Character.isDigit(line.charAt(0))) { // the first line has the names
                    values.put(Long.parseLong(line.substring(0, comma)), line.substring(comma + 1));
                }
            }
        }

        public String eval(Long key) {
            return values.get(key);
        }
    }
}
