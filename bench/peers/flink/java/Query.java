package sabot.bench;

import java.nio.file.Path;
import java.util.regex.Pattern;
import org.apache.flink.api.common.JobExecutionResult;
import org.apache.flink.table.api.TableDescriptor;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;

/** The jobs of queries.sql. */
final class Query {
    private Query() {}

    static JobExecutionResult run(StreamTableEnvironment tables, String name, String input, String output) throws Exception {
        String file = "bench/peers/flink/queries.sql";
        var query = Pattern.compile("(?ms)^-- " + name + "( BY ([\\w, ]+))?$(.*?);$").matcher(java.nio.file.Files.readString(Path.of(file)));
        if (!query.find()) {
            throw new IllegalArgumentException(file + " has no query " + name);
        }
        events(tables, input);
        var to = TableDescriptor.forConnector(ChangesFactory.NAME).option(ChangesFactory.PATH, output);
        if (query.group(2) != null) { // only Flink's own connector has folders by value
            to = TableDescriptor.forConnector("filesystem").option("path", output).format("parquet")
                    .option("parquet.utc-timezone", "true").option("parquet.write.int64.timestamp", "true")
                    .partitionedBy(query.group(2).split(", "));
        }
        var rows = tables.sqlQuery(query.group(3));
        return rows.executeInsert(to.build()).getJobClient().orElseThrow().getJobExecutionResult().get();
    }

    /** Creates the tables of the Nexmark benchmark. */
    private static void events(StreamTableEnvironment tables, String dir) {
        tables.createTemporarySystemFunction("count_char", new Functions.CountChar());
        tables.createTemporarySystemFunction("side_input", new Functions.SideInput(dir + "/side_input.csv"));
        source(tables, "person", dir + "/person.parquet", "`dateTime`", "4' SECOND",
                "id BIGINT, name STRING, emailAddress STRING, creditCard STRING, city STRING, state STRING, `dateTime` TIMESTAMP(3), extra STRING");
        source(tables, "auction", dir + "/auction.parquet", "`dateTime`", "4' SECOND",
                "id BIGINT, itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT, `dateTime` TIMESTAMP(3), "
                        + "expires TIMESTAMP(3), seller BIGINT, category BIGINT, extra STRING");
        source(tables, "bid", dir + "/bid.parquet", "`dateTime`", "4' SECOND",
                "auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, `dateTime` TIMESTAMP(3), extra STRING");
    }

    private static void source(StreamTableEnvironment tables, String name, String path, String time, String delay, String columns) {
        tables.executeSql("CREATE TEMPORARY TABLE %s (%s, WATERMARK FOR %s AS %s - INTERVAL '%s) ".formatted(name, columns, time, time, delay)
                + "WITH ('connector' = 'filesystem', 'path' = '%s', 'format' = 'parquet', 'parquet.utc-timezone' = 'true')".formatted(path));
    }
}
