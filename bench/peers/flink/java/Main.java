package sabot.bench;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.util.Locale;
import org.apache.flink.api.common.JobExecutionResult;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;

/**
 * Runs the jobs that the standard input names, one after the other, so that all but the first find a warm JVM. A line
 * has the job's name, its input and an empty folder, separated by tabs. The answer is a line of JSON.
 */
public final class Main {
    private Main() {}

    public static void main(String[] args) throws Exception {
        var lines = new BufferedReader(new InputStreamReader(System.in));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            String[] job = line.split("\t");
            try {
                measure(job[0], job[1], Path.of(job[2]));
            } catch (Exception e) {
                e.printStackTrace();
                System.out.println("{\"failed\": true}");
            }
        }
        System.exit(0); // Flink's threads would keep the JVM for a while
    }

    private static void measure(String name, String input, Path work) throws Exception {
        System.gc(); // not to count the garbage of the job before
        Processor before = Processor.now();
        var env = StreamExecutionEnvironment.createLocalEnvironment(configuration(work));
        String output = work.resolve("out").toString();
        JobExecutionResult result = Query.run(StreamTableEnvironment.create(env), name, input, output);
        Processor spent = Processor.now().since(before);
        System.out.printf(Locale.ROOT, "{\"cpu\": %.3f, \"jit\": %.3f, \"wall\": %.3f}%n", spent.all(), spent.compilers(),
                result.getNetRuntime() / 1e3);
    }

    private static Configuration configuration(Path work) {
        var c = new Configuration();
        c.setString("parallelism.default", "1");
        c.setString("pipeline.object-reuse", "true");
        c.setString("restart-strategy.type", "none"); // a failed run must not count as a slow one
        c.setString("state.backend.type", "hashmap"); // the faster one while state fits in memory
        c.setString("execution.checkpointing.interval", "16 s");
        c.setString("execution.checkpointing.mode", "EXACTLY_ONCE");
        c.setString("execution.checkpointing.dir", work.resolve("checkpoints").toUri().toString());
        c.setString("taskmanager.memory.managed.size", "256m");
        c.setString("taskmanager.memory.network.min", "128m");
        c.setString("taskmanager.memory.network.max", "128m");
        c.setString("io.tmp.dirs", work.toString());
        c.setString("rest.bind-address", "127.0.0.1");
        c.setString("rest.address", "127.0.0.1");
        c.setString("rest.bind-port", "0");
        // Several rows of a key are aggregated at once, as in Flink's own configuration for Nexmark.
        c.setString("table.exec.mini-batch.enabled", "true");
        c.setString("table.exec.mini-batch.allow-latency", "2 s");
        c.setString("table.exec.mini-batch.size", "50000");
        c.setString("table.local-time-zone", "UTC");
        return c;
    }
}
