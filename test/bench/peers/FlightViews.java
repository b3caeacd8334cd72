import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.QueryableStoreTypes;
import org.apache.kafka.streams.state.ReadOnlyKeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * The views of derived-views.ts in Kafka Streams: java FlightViews.java BROKERS STATE_FOLDER aggregate|join|events
 *
 * It answers each line of its input with one line, as soon as the view is in the state that the line names:
 *
 *     running              the application runs
 *     round NUMBER ROWS    the view has all rows of the round
 *     key KEY              the view has this key
 */
public class FlightViews {
  public record Flight(String origin, long delay) {}
  public record Airport(String name) {}
  public record Delays(long flights, long delay) {}
  public record Named(long delay, String name) {}

  static final ObjectMapper JSON = new ObjectMapper().disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);

  static <T> Serde<T> json(Class<T> type) {
    return Serdes.serdeFrom(
        (topic, value) -> {
          try {
            return value == null ? null : JSON.writeValueAsBytes(value);
          } catch (IOException error) {
            throw new UncheckedIOException(error);
          }
        },
        (topic, bytes) -> {
          try {
            return bytes == null ? null : JSON.readValue(bytes, type);
          } catch (IOException error) {
            throw new UncheckedIOException(error);
          }
        });
  }

  static <T> Materialized<String, T, KeyValueStore<Bytes, byte[]>> view(Class<T> type) {
    return Materialized.<String, T>as(Stores.inMemoryKeyValueStore("view")).withKeySerde(Serdes.String()).withValueSerde(json(type));
  }

  static Delays added(Delays sum, Flight flight, int sign) {
    return new Delays(sum.flights() + sign, sum.delay() + sign * flight.delay());
  }

  public static void main(String[] args) throws Exception {
    String which = args[2];
    var builder = new StreamsBuilder();
    var flights = Consumed.with(Serdes.String(), json(Flight.class));
    var grouped = Grouped.with(Serdes.String(), json(Flight.class));
    // The joined rows by their delay, which is the number of their round.
    Map<Long, Long> joined = new ConcurrentHashMap<>();
    switch (which) {
      case "aggregate" -> builder.table(which, flights)
          .groupBy((key, flight) -> KeyValue.pair(flight.origin(), flight), grouped)
          .aggregate(() -> new Delays(0, 0), (key, flight, sum) -> added(sum, flight, 1), (key, flight, sum) -> added(sum, flight, -1), view(Delays.class));
      case "events" -> builder.stream(which, flights)
          .groupBy((key, flight) -> flight.origin(), grouped)
          .aggregate(() -> new Delays(0, 0), (key, flight, sum) -> added(sum, flight, 1), view(Delays.class));
      default -> builder.table(which, flights)
          .join(builder.table("airports", Consumed.with(Serdes.String(), json(Airport.class))), (Flight flight) -> flight.origin(),
              (flight, airport) -> new Named(flight.delay(), airport.name()), view(Named.class))
          .toStream()
          .foreach((key, row) -> {
            if (row != null) joined.merge(row.delay(), 1L, Long::sum);
          });
    }
    var properties = new Properties();
    properties.putAll(Map.of(
        "application.id", "flight-views", "bootstrap.servers", args[0], "state.dir", args[1], "commit.interval.ms", "100",
        "dsl.store.suppliers.class", "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers"));
    var streams = new KafkaStreams(builder.build(), properties);
    streams.start();
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; System.out.println(line)) {
      String[] words = line.split(" ");
      await(() -> streams.state() == KafkaStreams.State.RUNNING, 50);
      ReadOnlyKeyValueStore<String, Object> store = streams.store(StoreQueryParameters.fromNameAndType("view", QueryableStoreTypes.keyValueStore()));
      if (words[0].equals("key")) await(() -> store.get(words[1]) != null, 1);
      if (!words[0].equals("round")) continue;
      long round = Long.parseLong(words[1]);
      long rows = Long.parseLong(words[2]);
      long delays = rows * (which.equals("events") ? round * (round + 1) / 2 : round);
      await(() -> which.equals("join") ? joined.getOrDefault(round, 0L) >= rows : delaysIn(store) == delays, 50);
    }
    System.exit(0);
  }

  static long delaysIn(ReadOnlyKeyValueStore<String, Object> store) {
    long sum = 0;
    try (var all = store.all()) {
      while (all.hasNext()) sum += ((Delays) all.next().value).delay();
    }
    return sum;
  }

  static void await(BooleanSupplier condition, long everyMs) throws InterruptedException {
    while (!condition.getAsBoolean()) Thread.sleep(everyMs);
  }
}
