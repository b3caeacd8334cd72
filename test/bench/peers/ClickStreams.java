import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.Stores;

/**
 * The streams of stream-views.ts in Kafka Streams, exactly once: java ClickStreams.java BROKERS STATE_FOLDER stateless|sessions|latency COMMIT_MS
 *
 * It repeats each line of its input as soon as it has done what the line asks for:
 *
 *     running             waits until the application runs
 *     committed EVENTS    waits until this many events have reached the last step, and have been committed
 *     results TOPIC       prints the topic's committed records that it has not printed before
 *     read TOPIC USER     waits until a read_committed consumer of the topic has the click of this user
 */
public class ClickStreams {
  public record Click(String user, String page, long at, long ms) {}
  public record Page(String page, long ms) {}
  public record Total(long clicks, long ms) {}
  public record Visit(String key, long start, long end, long clicks, long ms) {}

  static final ObjectMapper JSON = new ObjectMapper();
  static final Serde<String> TEXT = Serdes.String();
  static final Serde<Click> CLICK = json(Click.class);
  static final Duration POLL = Duration.ofMillis(50);
  static final AtomicLong PROCESSED = new AtomicLong();

  static <T> Serde<T> json(Class<T> type) {
    var reader = JSON.readerFor(type);
    var writer = JSON.writerFor(type);
    return Serdes.serdeFrom(
        (topic, value) -> {
          try {
            return value == null ? null : writer.writeValueAsBytes(value);
          } catch (IOException error) {
            throw new UncheckedIOException(error);
          }
        },
        (topic, bytes) -> {
          try {
            return bytes == null ? null : reader.<T>readValue(bytes);
          } catch (IOException error) {
            throw new UncheckedIOException(error);
          }
        });
  }

  static StreamsBuilder topologyOf(String which) {
    var builder = new StreamsBuilder();
    var clicks = Consumed.with(TEXT, CLICK).withTimestampExtractor((record, time) -> ((Click) record.value()).at());
    var byUser = builder.stream(which, clicks).selectKey((key, click) -> click.user());
    switch (which) {
      case "stateless" -> byUser
          .peek((user, click) -> PROCESSED.incrementAndGet())
          .mapValues(click -> new Page(click.page(), click.ms()))
          .to("pages", Produced.with(TEXT, json(Page.class)));
      case "sessions" -> {
        byUser.to("by-user", Produced.with(TEXT, CLICK));
        builder.stream("by-user", Consumed.with(TEXT, CLICK))
            .peek((user, click) -> PROCESSED.incrementAndGet())
            .groupByKey()
            .windowedBy(SessionWindows.ofInactivityGapAndGrace(Duration.ofMinutes(30), Duration.ofSeconds(1)))
            .emitStrategy(EmitStrategy.onWindowClose())
            .aggregate(
                () -> new Total(0, 0),
                (user, click, total) -> new Total(total.clicks() + 1, total.ms() + click.ms()),
                (user, one, other) -> new Total(one.clicks() + other.clicks(), one.ms() + other.ms()),
                Materialized.<String, Total>as(Stores.inMemorySessionStore("open", Duration.ofHours(2))).withKeySerde(TEXT).withValueSerde(json(Total.class)))
            .toStream()
            .map((session, total) -> KeyValue.pair(session.key(), new Visit(session.key(), session.window().start(), session.window().end(), total.clicks(), total.ms())))
            .to("visits", Produced.with(TEXT, json(Visit.class)));
      }
      default -> {
        byUser.to("hop-1", Produced.with(TEXT, CLICK));
        builder.stream("hop-1", Consumed.with(TEXT, CLICK)).selectKey((key, click) -> click.page()).to("hop-2", Produced.with(TEXT, CLICK));
      }
    }
    return builder;
  }

  static KafkaConsumer<String, String> consumerOf(String brokers, String topic) {
    Map<String, Object> options = Map.of("bootstrap.servers", brokers, "isolation.level", "read_committed", "auto.offset.reset", "earliest");
    var consumer = new KafkaConsumer<>(options, new StringDeserializer(), new StringDeserializer());
    consumer.assign(consumer.partitionsFor(topic).stream().map(each -> new TopicPartition(topic, each.partition())).toList());
    return consumer;
  }

  static void printResults(KafkaConsumer<String, String> consumer) {
    var ends = consumer.endOffsets(consumer.assignment());
    var text = new StringBuilder();
    while (ends.entrySet().stream().anyMatch(end -> consumer.position(end.getKey()) < end.getValue()))
      for (var record : consumer.poll(POLL)) text.append(record.key()).append(' ').append(record.value()).append('\n');
    System.out.print(text);
  }

  static void read(KafkaConsumer<String, String> consumer, String user) {
    for (;;) for (var record : consumer.poll(POLL)) if (record.value().contains('"' + user + '"')) return;
  }

  /** The application is one transactional producer. */
  static boolean hasOpenTransaction(Admin admin) {
    var open = new ListTransactionsOptions().filterStates(List.of(TransactionState.ONGOING, TransactionState.PREPARE_COMMIT));
    return !admin.listTransactions(open).all().toCompletionStage().toCompletableFuture().join().isEmpty();
  }

  public static void main(String[] args) throws Exception {
    var properties = new Properties();
    properties.putAll(Map.of(
        "application.id", "click-streams", "bootstrap.servers", args[0], "state.dir", args[1],
        "processing.guarantee", "exactly_once_v2", "commit.interval.ms", args[3], "producer.batch.size", "131072"));
    // By default, closed sessions leave at most once a second and only with a further record, so the last ones of a round would stay.
    properties.put(StreamsConfig.InternalConfig.EMIT_INTERVAL_MS_KSTREAMS_WINDOWED_AGGREGATION, 0L);
    var streams = new KafkaStreams(topologyOf(args[2]).build(), properties);
    streams.setUncaughtExceptionHandler(error -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
      return null;
    });
    streams.start();
    var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", args[0]));
    Map<String, KafkaConsumer<String, String>> consumers = new HashMap<>();
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; System.out.println(line)) {
      String[] words = line.split(" ");
      await(() -> streams.state() == KafkaStreams.State.RUNNING);
      if (words[0].equals("committed")) {
        await(() -> PROCESSED.get() >= Long.parseLong(words[1]));
        // The last records may linger in the producer, and the broker learns of their transaction with them.
        Thread.sleep(Long.parseLong(args[3]));
        await(() -> !hasOpenTransaction(admin));
      } else if (words.length > 1) {
        var consumer = consumers.computeIfAbsent(words[1], topic -> consumerOf(args[0], topic));
        if (words[0].equals("read")) read(consumer, words[2]);
        else printResults(consumer);
      }
    }
    System.exit(0);
  }

  static void await(BooleanSupplier condition) throws InterruptedException {
    while (!condition.getAsBoolean()) Thread.sleep(POLL.toMillis());
  }
}
