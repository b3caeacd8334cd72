import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.api.sync.RedisCommands;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RMapCache;
import org.redisson.api.RRateLimiter;
import org.redisson.api.RSemaphore;
import org.redisson.api.RateType;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.JedisPoolConfig;
import redis.clients.jedis.JedisSentinelPool;
import redis.clients.jedis.Transaction;

/**
 * Uses Java's libraries on a Redis that is found by sentinels, or by a load balancer: java Libraries.java BALANCER SENTINEL…
 *
 * <p>Each line of the input names a library and what it is to do: `3 Jedis use` is answered by `3 5`, or `3 error …`. Answers come in any order.
 */
public class Libraries {
  static final String MASTER = "mymaster";
  /** A busy machine takes its time. */
  static final int TIMEOUT_MS = 60_000;
  static final String ADD = "return redis.call('incrby', KEYS[1], ARGV[1])";
  static final AtomicInteger USES = new AtomicInteger();

  interface Library {
    /** What it is there for, and what comes of it. */
    String use() throws Exception;

    /** One short step that writes. */
    void step() throws Exception;
  }

  /** Each use has names of its own. */
  static String newName() {
    return "java:" + USES.incrementAndGet();
  }

  record JedisLibrary(JedisSentinelPool pool) implements Library {
    public String use() {
      try (Jedis jedis = pool.getResource()) {
        String name = newName();
        Transaction steps = jedis.multi();
        steps.set(name, "1");
        steps.incr(name);
        steps.exec();
        return String.valueOf(jedis.eval(ADD, List.of(name), List.of("3")));
      }
    }

    public void step() {
      try (Jedis jedis = pool.getResource()) {
        jedis.incr("java:steps");
      }
    }
  }

  record LettuceLibrary(RedisCommands<String, String> redis) implements Library {
    public String use() {
      String name = newName();
      redis.multi();
      redis.set(name, "1");
      redis.incr(name);
      redis.exec();
      return String.valueOf(redis.<Long>eval(ADD, ScriptOutputType.INTEGER, new String[] {name}, "3"));
    }

    public void step() {
      redis.incr("java:steps");
    }
  }

  record RedissonLibrary(RedissonClient redisson, ExecutorService other) implements Library {
    @SuppressWarnings("deprecation") // Applications still use the delayed queue.
    public String use() throws Exception {
      String name = newName();
      RLock lock = redisson.getLock(name + ":lock");
      lock.lock();
      boolean second = other.submit(() -> lock.tryLock()).get();
      lock.unlock();

      RSemaphore semaphore = redisson.getSemaphore(name + ":semaphore");
      semaphore.trySetPermits(2);
      boolean third = semaphore.tryAcquire(2) && semaphore.tryAcquire();

      RRateLimiter limiter = redisson.getRateLimiter(name + ":limiter");
      limiter.trySetRate(RateType.OVERALL, 2, Duration.ofHours(1));
      boolean beyond = limiter.tryAcquire(2) && limiter.tryAcquire();

      RMapCache<String, Integer> map = redisson.getMapCache(name + ":map");
      map.put("tea", 2, 1, TimeUnit.HOURS);
      int before = map.put("tea", 5);

      BlockingQueue<String> heard = new LinkedBlockingQueue<>();
      var topic = redisson.getTopic(name + ":topic");
      int listener = topic.addListener(String.class, (channel, message) -> heard.add(message));
      topic.publish("hello");
      String message = heard.poll(30, TimeUnit.SECONDS);
      topic.removeListener(listener);

      var queue = redisson.<String>getBlockingQueue(name + ":queue");
      var delayed = redisson.getDelayedQueue(queue);
      delayed.offer("late", 100, TimeUnit.MILLISECONDS);
      String late = queue.poll(30, TimeUnit.SECONDS);
      delayed.destroy();
      return String.join(" ", "" + second, "" + third, "" + beyond, "" + before, message, late);
    }

    public void step() {
      redisson.getAtomicLong("java:steps").incrementAndGet();
    }
  }

  static Library jedis(List<String> addresses) {
    return new JedisLibrary(new JedisSentinelPool(MASTER, Set.copyOf(addresses), new JedisPoolConfig(), TIMEOUT_MS));
  }

  static Library lettuce(List<String> addresses) {
    RedisURI.Builder uri = RedisURI.builder().withSentinelMasterId(MASTER);
    for (String address : addresses) {
      String[] parts = address.split(":");
      uri.withSentinel(parts[0], Integer.parseInt(parts[1]));
    }
    return new LettuceLibrary(RedisClient.create(uri.build()).connect().sync());
  }

  /** It asks all sentinels again and again, and wants the same master from each; here each names itself. */
  static Library redisson(String balancer) {
    Config config = new Config();
    config.useSingleServer().setAddress("redis://" + balancer);
    return new RedissonLibrary(Redisson.create(config), Executors.newSingleThreadExecutor());
  }

  static String resultOf(Library library, String what) {
    try {
      if (what.equals("use")) return library.use();
      library.step();
      return "";
    } catch (Throwable error) {
      return "error " + error.toString().lines().collect(Collectors.joining(" "));
    }
  }

  public static void main(String[] args) {
    List<String> sentinels = List.of(args).subList(1, args.length);
    Map<String, Library> libraries =
        Map.of("Jedis", jedis(sentinels), "Lettuce", lettuce(sentinels), "Redisson", redisson(args[0]));
    ExecutorService threads = Executors.newCachedThreadPool();
    for (Scanner lines = new Scanner(System.in); lines.hasNextLine(); ) {
      String[] words = lines.nextLine().split(" ");
      threads.submit(() -> System.out.println(words[0] + " " + resultOf(libraries.get(words[1]), words[2])));
    }
    System.exit(0);
  }
}
