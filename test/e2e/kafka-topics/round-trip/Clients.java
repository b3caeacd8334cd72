import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** The producers `java` and `transactional`, and the read_committed consumer, of traffic.ts: java Clients.java BROKERS KEYS */
class Clients {
  static final int PATIENCE_MS = 240_000;
  static String brokers;
  static int keys;

  static Producer<String, String> producer(Map<String, Object> more) {
    var config = new HashMap<>(more);
    config.putAll(Map.of("bootstrap.servers", brokers, "metadata.max.age.ms", 1000, "max.block.ms", PATIENCE_MS, "delivery.timeout.ms", PATIENCE_MS));
    return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
  }

  static void write(Producer<String, String> producer, String name, String n, long timestamp, String... topics) {
    var sent = new ArrayList<Future<RecordMetadata>>();
    for (var topic : topics)
      for (int key = 0; key < keys; key++) sent.add(producer.send(new ProducerRecord<>(topic, null, timestamp, name + "-" + key, n)));
    try {
      for (var each : sent) each.get();
    } catch (ExecutionException | InterruptedException error) {
      throw new KafkaException(error);
    }
  }

  /** Every third transaction follows an aborted one. The loss of a broker may abort others, which are then repeated. */
  static void transact(Producer<String, String> producer, String n, long timestamp) {
    for (boolean commits = Integer.parseInt(n) % 3 != 0; ; commits = true) {
      producer.beginTransaction();
      try {
        write(producer, "transactional", commits ? n : "-1", timestamp, "clicks");
        if (commits) {
          producer.commitTransaction();
          return;
        }
      } catch (KafkaException error) {
        System.err.println(error);
      }
      producer.abortTransaction();
    }
  }

  static void consume() {
    Map<String, Object> config = Map.of("bootstrap.servers", brokers, "isolation.level", "read_committed", "auto.offset.reset", "earliest", "metadata.max.age.ms", 1000);
    var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    for (var partitions = new HashSet<TopicPartition>(); ; ) {
      for (var topic : List.of("clicks", "counted", "windows"))
        for (var each : consumer.partitionsFor(topic, Duration.ofMillis(PATIENCE_MS)))
          if (partitions.add(new TopicPartition(topic, each.partition()))) consumer.assign(partitions);
      for (var record : consumer.poll(Duration.ofMillis(200)))
        System.out.println(record.topic() + " " + record.key() + " " + record.partition() + " " + record.value());
    }
  }

  public static void main(String[] args) {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    brokers = args[0];
    keys = Integer.parseInt(args[1]);
    var plain = producer(Map.of("compression.type", "lz4"));
    var transactional = producer(Map.of("transactional.id", "clicks", "transaction.timeout.ms", PATIENCE_MS));
    transactional.initTransactions();
    var threads = Executors.newCachedThreadPool();
    threads.execute(Clients::consume);
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      var words = input.nextLine().split(" ");
      threads.execute(() -> {
        if (words[0].equals("java")) write(plain, words[0], words[1], Long.parseLong(words[2]), "clicks", "latest");
        else transact(transactional, words[1], Long.parseLong(words[2]));
        System.out.println("acknowledged " + words[0]);
      });
    }
    System.exit(0);
  }
}
