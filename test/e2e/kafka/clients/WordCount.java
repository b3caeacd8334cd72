import java.util.*;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/**
 * Counts the words of the topic NAME-lines with Kafka Streams, and writes every count to NAME-counts as text:
 * java WordCount.java BROKERS STATE_FOLDER NAME [setting=value …]. It ends with its input, or at an error that Streams does not handle.
 */
public class WordCount {
  public static void main(String[] args) throws Exception {
    var settings = new Properties();
    settings.put("application.id", args[2]);
    settings.put("bootstrap.servers", args[0]);
    settings.put("state.dir", args[1]);
    settings.put("commit.interval.ms", 100);
    settings.put("statestore.cache.max.bytes", 0);
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);
    for (var pair : List.of(args).subList(3, args.length)) settings.put(pair.split("=")[0], pair.split("=")[1]);

    var builder = new StreamsBuilder();
    builder.<String, String>stream(args[2] + "-lines")
        .flatMapValues(line -> List.of(line.split(" ")))
        .groupBy((key, word) -> word)
        .count()
        .toStream()
        .mapValues(count -> count.toString())
        .to(args[2] + "-counts");
    var streams = new KafkaStreams(builder.build(), settings);
    streams.setUncaughtExceptionHandler(error -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
      return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
    });
    streams.start();
    System.in.readAllBytes();
    Runtime.getRuntime().halt(0);
  }
}
