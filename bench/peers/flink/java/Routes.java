package sabot.bench;

import java.time.Duration;
import org.apache.flink.api.common.JobExecutionResult;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.connector.file.src.FileSource;
import org.apache.flink.core.fs.Path;
import org.apache.flink.formats.parquet.ParquetColumnarRowInputFormat;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.runtime.typeutils.InternalTypeInfo;
import org.apache.flink.table.types.logical.BigIntType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.TimestampType;
import org.apache.flink.table.types.logical.VarCharType;
import org.apache.flink.util.Collector;
import org.apache.hadoop.conf.Configuration;

/** Finds gaps of more than six hours between flights of a route, as examples/routes does. */
final class Routes {
    private static final LogicalType TEXT = VarCharType.STRING_TYPE;
    private static final LogicalType TIME = new TimestampType(3);
    private static final RowType FLIGHT = RowType.of(new LogicalType[] {TIME, TEXT, TEXT}, new String[] {"date", "origin", "destination"});
    private static final RowType SPELL = RowType.of(new LogicalType[] {TEXT, TEXT, TIME, TIME, new BigIntType()},
            new String[] {"origin", "destination", "quiet_from", "resumed_at", "gap_minutes"});

    private Routes() {}

    /** A flight. Flink serializes such classes faster than rows. */
    public static final class Flight {
        public String origin;
        public String destination;
        public long at;
    }

    static JobExecutionResult run(StreamExecutionEnvironment env, String input, String output) throws Exception {
        var format = new ParquetColumnarRowInputFormat<>(new Configuration(), FLIGHT, InternalTypeInfo.of(FLIGHT), 2048, true, true);
        env.fromSource(FileSource.forBulkFileFormat(format, new Path(input)).build(), WatermarkStrategy.noWatermarks(), "flights")
                .map(Routes::flight).returns(Flight.class)
                .assignTimestampsAndWatermarks(WatermarkStrategy.<Flight>forBoundedOutOfOrderness(Duration.ofMinutes(1))
                        .withTimestampAssigner((f, earlier) -> f.at))
                .keyBy(f -> Tuple2.of(f.origin, f.destination), Types.TUPLE(Types.STRING, Types.STRING))
                .process(new Spells()).returns(InternalTypeInfo.of(SPELL))
                .sinkTo(sabot.bench.Files.parquet(output, SPELL));
        return env.execute("routes");
    }

    private static Flight flight(RowData row) {
        var f = new Flight();
        f.at = row.getTimestamp(0, 3).getMillisecond();
        f.origin = row.getString(1).toString();
        f.destination = row.getString(2).toString();
        return f;
    }

    /**
     * Looks at the flights of a route in the order of their times. Timers alone do that: there is one for each time at
     * which a flight was, and the time is all that matters.
     */
    private static final class Spells extends KeyedProcessFunction<Tuple2<String, String>, Flight, RowData> {
        private static final long QUIET = Duration.ofHours(6).toMillis();
        private transient ValueState<Long> last;

        @Override
        public void open(OpenContext context) {
            last = getRuntimeContext().getState(new ValueStateDescriptor<>("last", Types.LONG));
        }

        @Override
        public void processElement(Flight f, Context context, Collector<RowData> out) {
            context.timerService().registerEventTimeTimer(f.at);
            context.timerService().registerEventTimeTimer(Long.MAX_VALUE); // when the input ends
        }

        @Override
        public void onTimer(long at, OnTimerContext context, Collector<RowData> out) throws Exception {
            Long before = last.value();
            if (at == Long.MAX_VALUE) {
                out.collect(spell(context.getCurrentKey(), before, null));
                last.clear();
                return;
            }
            if (before != null && at - before > QUIET) {
                out.collect(spell(context.getCurrentKey(), before, at));
            }
            last.update(at);
        }

        private static RowData spell(Tuple2<String, String> route, long from, Long to) {
            return GenericRowData.of(StringData.fromString(route.f0), StringData.fromString(route.f1), TimestampData.fromEpochMillis(from),
                    to == null ? null : TimestampData.fromEpochMillis(to), to == null ? null : (to - from) / 60_000);
        }
    }
}
