/** A section of docs/reference/commands.md. */
export interface CommandSection {
  readonly title: string;
  /** The files in libs/maps/src/types whose doc comments introduce the section. */
  readonly definitions: readonly string[];
  /**
   * Lines of a key, a command and its arguments, which are run in order. The section lists all commands of the types that its example is the
   * first to use.
   */
  readonly example: string;
}

export const COMMAND_SECTIONS: readonly CommandSection[] = [
  {
    title: 'Strings',
    definitions: ['string/string.ts', 'string/assignment.ts'],
    example: `
      greeting set hello
      greeting set hi NX
      greeting append !
      greeting getrange 0 3
      greeting getdel
      greeting get`,
  },
  {
    title: 'Counters',
    definitions: ['counter/counter.ts'],
    example: `
      visits incr
      visits incrby 5
      visits get
      visits decr
      visits incrbyfloat 0.5`,
  },
  {
    title: 'Bitmaps',
    definitions: ['bitmap/bitmap.ts'],
    example: `
      seen setbit 0 1
      seen setbit 7 1
      seen bitcount
      seen bitpos 0
      seen bitfield GET u8 0 INCRBY u8 0 1
      seen get`,
  },
  {
    title: 'JSON',
    definitions: ['json/json.ts'],
    example: `
      user json.set "" {"name":"Ada","logins":0,"tags":[]}
      user json.numincrby /logins 1
      user json.arrappend /tags "admin"
      user json.merge "" {"name":null,"city":"London"}
      user json.get
      user json.get /city /logins
      user json.type /tags`,
  },
  {
    title: 'Hashes',
    definitions: ['hash/hash.ts'],
    example: `
      cart hset tea 2 cups 4
      cart hincrby tea 1
      cart hget tea
      cart hmget cups milk
      cart hgetall
      cart hdel cups`,
  },
  {
    title: 'Lists',
    definitions: ['list/list.ts'],
    example: `
      jobs rpush wash dry fold
      jobs lpush sort
      jobs lrange 0 -1
      jobs lpop
      jobs rpop 2
      jobs llen`,
  },
  {
    title: 'Sets',
    definitions: ['set/set.ts'],
    example: `
      tags sadd red green red blue
      tags sismember red
      tags smembers
      tags spop 4711
      tags scard`,
  },
  {
    title: 'Sorted sets',
    definitions: ['sorted-set/sorted-set.ts'],
    example: `
      scores zadd 30 ann 10 bob 20 eve
      scores zincrby 15 bob
      scores zrange 0 1 REV WITHSCORES
      scores zrangebyscore (20 +inf
      scores zrank ann
      scores zpopmin`,
  },
  {
    title: 'Redis streams',
    definitions: ['stream/stream.ts'],
    example: `
      readings xadd 1-1 celsius 19
      readings xadd 1-* celsius 21
      readings xrange - +
      readings xread 1-1
      readings xtrim MAXLEN 1
      readings xinfo`,
  },
  {
    title: 'Any entry',
    definitions: ['any-entry.ts'],
    example: `
      lease set ann
      lease type
      lease pttl
      lease pexpireat 4102444800000
      lease pexpiretime
      lease persist
      lease del
      lease exists
      lease version`,
  },
  {
    title: 'Several keys',
    definitions: ['several-keys/several-keys.ts'],
    example: `
      monday sadd ann bob
      tuesday sadd bob eve
      monday sunion tuesday
      monday sintercard 2 tuesday
      both sinterstore monday tuesday
      both rename regulars
      regulars smembers`,
  },
];
