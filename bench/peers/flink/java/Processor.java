package sabot.bench;

import com.sun.management.OperatingSystemMXBean;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;

/** Processor seconds of this process so far: of all its threads, and of those that compile. */
record Processor(double all, double compilers) {
    static Processor now() throws IOException {
        var os = (OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean();
        return new Processor(os.getProcessCpuTime() / 1e9, compilersNow());
    }

    Processor since(Processor before) {
        return new Processor(all - before.all, compilers - before.compilers);
    }

    /** Adds up Linux's figures. They are complete because -XX:-UseDynamicNumberOfCompilerThreads keeps the threads alive. */
    private static double compilersNow() throws IOException {
        double ticks = 0;
        try (var threads = Files.newDirectoryStream(Path.of("/proc/self/task"))) {
            for (Path thread : threads) {
                String stat;
                try {
                    stat = Files.readString(thread.resolve("stat"));
                } catch (IOException e) {
                    continue; // the thread has ended since the folder was listed
                }
                int name = stat.lastIndexOf(')');
                if (stat.contains("(C1 ") || stat.contains("(C2 ")) {
                    String[] fields = stat.substring(name + 2).split(" ");
                    ticks += Long.parseLong(fields[11]) + Long.parseLong(fields[12]); // in user mode and in the kernel
                }
            }
        }
        return ticks / 100;
    }
}
