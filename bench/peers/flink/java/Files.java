package sabot.bench;

import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.core.fs.Path;
import org.apache.flink.formats.parquet.row.ParquetRowDataBuilder;
import org.apache.flink.streaming.api.functions.sink.filesystem.OutputFileConfig;
import org.apache.flink.streaming.api.functions.sink.filesystem.bucketassigners.BasePathBucketAssigner;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import org.apache.hadoop.conf.Configuration;

/** Parquet files as results. */
final class Files {
    private Files() {}

    /** Returns a sink that publishes the rows of each checkpoint once it is complete. */
    static FileSink<RowData> parquet(String path, RowType type) {
        var options = new Configuration();
        options.setBoolean("parquet.write.int64.timestamp", true); // otherwise in the outdated type INT96
        return FileSink.forBulkFormat(new Path(path), ParquetRowDataBuilder.createWriterFactory(type, options, true))
                .withBucketAssigner(new BasePathBucketAssigner<>())
                .withOutputFileConfig(OutputFileConfig.builder().withPartSuffix(".parquet").build())
                .build();
    }
}
