import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * Loads from Kafka's Java client with its default settings, for kafka-load.ts. The argument is `bootstrap.servers`. Each line of the input is
 * a command, and is answered by a line of numbers: records, seconds, and for `follow` the median and p99 latency in ms.
 */
public class KafkaLoad {
  static final int VALUE_BYTES = 100;
  static final int BACKLOG_WORDS = 50_000;
  static final Duration POLL = Duration.ofMillis(100);
  static String brokers;
  static String topic;
  static int partitions;
  static KafkaProducer<byte[], byte[]> producer;
  static final List<Follower> followers = new ArrayList<>();
  static final List<KafkaProducer<byte[], byte[]>> transactional = new ArrayList<>();
  static final Map<String, KafkaConsumer<byte[], byte[]>> readersOfCounts = new HashMap<>();
  static final AtomicLong acknowledged = new AtomicLong();

  public static void main(String[] args) throws Exception {
    brokers = args[0];
    producer = new KafkaProducer<>(Map.of("bootstrap.servers", brokers), new ByteArraySerializer(), new ByteArraySerializer());
    var input = new BufferedReader(new InputStreamReader(System.in));
    try (var admin = Admin.create(Map.of("bootstrap.servers", brokers))) {
      for (String line; (line = input.readLine()) != null; ) {
        String[] words = line.split(" ");
        double number = Double.parseDouble(words[1]);
        System.out.println(switch (words[0]) {
          case "create" -> create(admin, (int) number, words[2]);
          case "touch" -> touch();
          case "delete" -> delete(admin);
          case "fill" -> fill((int) number);
          case "produce" -> produce(number);
          case "read" -> read(number);
          case "join" -> join((int) number);
          case "follow" -> follow(number, Integer.parseInt(words[2]));
          case "commit" -> commit(number, Integer.parseInt(words[2]), Integer.parseInt(words[3]));
          case "count" -> count(number, words[2]);
          default -> throw new IllegalArgumentException(line);
        });
      }
    }
    System.exit(0);
  }

  static double secondsSince(long nanos) {
    return (System.nanoTime() - nanos) / 1e9;
  }

  /** Creates the topic that later commands use. */
  static String create(Admin admin, int count, String name) throws Exception {
    topic = name;
    partitions = count;
    admin.describeCluster().nodes().get();
    long began = System.nanoTime();
    admin.createTopics(List.of(new NewTopic(name, count, (short) 3))).all().get();
    return "0 " + secondsSince(began);
  }

  /** Writes one record to each partition. */
  static String touch() {
    long began = System.nanoTime();
    for (int i = 0; i < partitions; i++) producer.send(new ProducerRecord<>(topic, i, null, new byte[VALUE_BYTES]));
    producer.flush();
    return partitions + " " + secondsSince(began);
  }

  static String delete(Admin admin) throws Exception {
    long began = System.nanoTime();
    admin.deleteTopics(List.of(topic)).all().get();
    return "0 " + secondsSince(began);
  }

  /** Sends a record whose value begins with the time. A topic of several partitions gets random keys. */
  static void send() {
    send(producer);
  }

  static void send(KafkaProducer<byte[], byte[]> producer) {
    byte[] key = partitions == 1 ? null : ("key-" + ThreadLocalRandom.current().nextInt(1_000_000)).getBytes();
    byte[] value = ByteBuffer.allocate(VALUE_BYTES).putLong(System.nanoTime()).array();
    producer.send(new ProducerRecord<>(topic, key, value), (sent, error) -> {
      if (error == null) acknowledged.incrementAndGet();
    });
  }

  /** Writes a backlog in batches of Java's default size. */
  static String fill(int records) {
    long began = System.nanoTime();
    for (int i = 0; i < records; i++) send();
    producer.flush();
    return records + " " + secondsSince(began);
  }

  /** Sends as fast as the brokers acknowledge. The time includes the wait for the last record. */
  static String produce(double seconds) {
    long began = System.nanoTime();
    long before = acknowledged.get();
    while (secondsSince(began) < seconds) for (int i = 0; i < 100; i++) send();
    producer.flush();
    return (acknowledged.get() - before) + " " + secondsSince(began);
  }

  /** Each of so many producers commits one transaction of so many records after the other. */
  static String commit(double seconds, int producers, int records) throws Exception {
    while (transactional.size() < producers) {
      Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "transactional.id", "bench-" + transactional.size());
      var added = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
      added.initTransactions();
      transactional.add(added);
    }
    long began = System.nanoTime();
    long before = acknowledged.get();
    var threads = Executors.newFixedThreadPool(producers);
    var loops = transactional.stream().map(each -> threads.submit(() -> {
      while (secondsSince(began) < seconds) {
        each.beginTransaction();
        for (int i = 0; i < records; i++) send(each);
        each.commitTransaction();
      }
    })).toList();
    for (var loop : loops) loop.get();
    threads.shutdown();
    return (acknowledged.get() - before) + " " + secondsSince(began);
  }

  /** Keeps the WordCount.java of this name busy with lines of ten words. The time includes the wait for the last committed count. */
  static String count(double seconds, String name) {
    var counts = readersOfCounts.computeIfAbsent(name, unused -> {
      var reader = consumer(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest"));
      reader.assign(reader.partitionsFor(name + "-counts").stream().map(each -> new TopicPartition(each.topic(), each.partition())).toList());
      return reader;
    });
    long began = System.nanoTime();
    long written = 0;
    long counted = 0;
    do {
      for (; (written == 0 || secondsSince(began) < seconds) && written - counted < BACKLOG_WORDS; written += 10) {
        var line = new StringJoiner(" ");
        for (int i = 0; i < 10; i++) line.add("word-" + ThreadLocalRandom.current().nextInt(10_000));
        producer.send(new ProducerRecord<>(name + "-lines", line.toString().getBytes()));
      }
      counted += counts.poll(POLL).count();
    } while (counted < written || secondsSince(began) < seconds);
    return counted + " " + secondsSince(began);
  }

  static KafkaConsumer<byte[], byte[]> consumer(Map<String, Object> settings) {
    var all = new HashMap<>(settings);
    all.put("bootstrap.servers", brokers);
    return new KafkaConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer());
  }

  /** Reads the topic from its beginning to its end, again and again. */
  static String read(double seconds) {
    try (var consumer = consumer(Map.of())) {
      var all = new ArrayList<TopicPartition>();
      for (int i = 0; i < partitions; i++) all.add(new TopicPartition(topic, i));
      consumer.assign(all);
      var ends = consumer.endOffsets(all);
      long began = System.nanoTime();
      long records = 0;
      do {
        consumer.seekToBeginning(all);
        consumer.resume(all);
        for (int left = partitions; left > 0 && (records == 0 || secondsSince(began) < seconds); ) {
          var polled = consumer.poll(POLL);
          records += polled.count();
          // Each partition's end is left out, because a fetch that waits there would hold up the next round.
          for (var partition : polled.partitions()) {
            if (consumer.position(partition) < ends.get(partition) * 9 / 10) continue;
            consumer.pause(List.of(partition));
            left--;
          }
        }
      } while (secondsSince(began) < seconds);
      return records + " " + secondsSince(began);
    }
  }

  /** The only member of its group. It notes the latency of each record. */
  static class Follower extends Thread {
    final KafkaConsumer<byte[], byte[]> consumer = consumer(Map.of("group.id", getName(), "auto.offset.reset", "earliest"));
    final AtomicLong records = new AtomicLong();
    /** The number of records by their latency in tenths of a millisecond, up to ten seconds. */
    volatile int[] latencies = new int[100_000];

    @Override
    public void run() {
      consumer.subscribe(List.of(topic));
      while (true) {
        var polled = consumer.poll(POLL);
        long now = System.nanoTime();
        int[] counts = latencies;
        for (var record : polled) counts[(int) Math.min(counts.length - 1, (now - ByteBuffer.wrap(record.value()).getLong()) / 100_000)]++;
        records.addAndGet(polled.count());
      }
    }
  }

  static void catchUp() {
    producer.flush();
    for (var follower : followers) while (follower.records.get() < acknowledged.get()) LockSupport.parkNanos(1_000_000);
  }

  /** Starts groups, and waits until they have read a first record. */
  static String join(int groups) {
    long began = System.nanoTime();
    send();
    for (int i = 0; i < groups; i++) followers.add(new Follower());
    followers.forEach(Thread::start);
    catchUp();
    return "0 " + secondsSince(began);
  }

  /** Sends records at a fixed rate to the groups at the head. */
  static String follow(double seconds, int rate) {
    int[] latencies = followers.get(0).latencies = new int[100_000];
    long began = System.nanoTime();
    long sent = 0;
    for (double now; (now = secondsSince(began)) < seconds; LockSupport.parkNanos(500_000)) for (; sent < now * rate; sent++) send();
    catchUp();
    return sent + " " + secondsSince(began) + " " + quantile(latencies, 0.5 * sent) + " " + quantile(latencies, 0.99 * sent);
  }

  static double quantile(int[] counts, double rank) {
    int at = 0;
    for (long sum = counts[0]; sum < rank && at < counts.length - 1; ) sum += counts[++at];
    return at / 10.0;
  }
}
