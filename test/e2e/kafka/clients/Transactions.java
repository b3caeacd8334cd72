import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Runs the steps that transactional-clients.long.spec.ts lists: java Transactions.java BROKERS TOPIC PROTOCOL, where the protocol is 1 or 2. */
public class Transactions {
  static String brokers;
  static String topic;
  static boolean usesSecondProtocol;

  static java.lang.reflect.Field fieldOf(Object owner, String name) throws Exception {
    var field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }

  static KafkaProducer<String, String> producer(String id, int timeoutMs) throws Exception {
    Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "transactional.id", id, "transaction.timeout.ms", timeoutMs);
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    var manager = fieldOf(producer, "transactionManager").get(producer);
    // No setting selects the protocol. A client that believes it has seen the newest features ignores those that brokers announce.
    if (!usesSecondProtocol) fieldOf(manager, "latestFinalizedFeaturesEpoch").setLong(manager, Long.MAX_VALUE);
    producer.initTransactions();
    if (fieldOf(manager, "isTransactionV2Enabled").getBoolean(manager) != usesSecondProtocol) throw new IllegalStateException("the other protocol is in use");
    return producer;
  }

  static void begin(KafkaProducer<String, String> producer, String value) throws Exception {
    producer.beginTransaction();
    producer.send(new ProducerRecord<>(topic, value)).get();
  }

  static void commitInVain(KafkaProducer<String, String> producer, String line) {
    try {
      producer.commitTransaction();
    } catch (KafkaException refusal) {
      System.out.println(line);
    }
  }

  public static void main(String[] args) throws Exception {
    brokers = args[0];
    topic = args[1];
    usesSecondProtocol = args[2].equals("2");
    var partition = new TopicPartition(topic, 0);
    Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "group.id", topic, "isolation.level", "read_committed", "enable.auto.commit", false);
    var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());

    var first = producer(topic, 60_000);
    begin(first, "committed");
    first.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(7)), consumer.groupMetadata());
    first.commitTransaction();
    begin(first, "aborted");
    first.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(9)), consumer.groupMetadata());
    first.abortTransaction();
    if (consumer.committed(Set.of(partition)).get(partition).offset() == 7) System.out.println("the group goes on after the committed offset");

    begin(first, "fenced");
    var successor = producer(topic, 60_000);
    commitInVain(first, "the first producer is fenced");

    var slow = producer(topic + "-slow", 2_000);
    begin(slow, "timed out");
    begin(successor, "last");
    successor.commitTransaction();
    consumer.assign(List.of(partition));
    consumer.seekToBeginning(List.of(partition));
    for (String value = ""; !value.equals("last"); )
      for (var record : consumer.poll(Duration.ofSeconds(1))) System.out.println(value = record.value());
    commitInVain(slow, "the slow producer is too late");
    System.exit(0);
  }
}
