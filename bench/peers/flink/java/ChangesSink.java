package sabot.bench;

import java.util.ArrayList;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.datastream.DataStreamSink;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.ProviderContext;
import org.apache.flink.table.connector.sink.DataStreamSinkProvider;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.utils.JoinedRowData;
import org.apache.flink.table.runtime.typeutils.InternalTypeInfo;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.VarCharType;

/**
 * Writes changes to Parquet files exactly once, with a column "op" as Sabot's file sink has it. Flink's own
 * file connector takes only rows that never change.
 */
record ChangesSink(String path, RowType type) implements DynamicTableSink {
    private static final RowData[] OPS = {op("insert"), op("update_before"), op("update_after"), op("delete")}; // by RowKind

    private static RowData op(String name) {
        return GenericRowData.of(StringData.fromString(name));
    }

    @Override
    public ChangelogMode getChangelogMode(ChangelogMode requested) {
        return requested;
    }

    @Override
    public SinkRuntimeProvider getSinkRuntimeProvider(Context context) {
        return new DataStreamSinkProvider() {
            @Override
            public DataStreamSink<?> consumeDataStream(ProviderContext provider, DataStream<RowData> rows) {
                var fields = new ArrayList<>(type.getFields());
                fields.add(new RowType.RowField("op", VarCharType.STRING_TYPE));
                var withOp = new RowType(fields);
                return rows.map(row -> (RowData) new JoinedRowData(row, OPS[row.getRowKind().toByteValue()]))
                        .returns(InternalTypeInfo.of(withOp))
                        .sinkTo(Files.parquet(path, withOp));
            }
        };
    }

    @Override
    public DynamicTableSink copy() {
        return this;
    }

    @Override
    public String asSummaryString() {
        return "Parquet files of changes";
    }
}
