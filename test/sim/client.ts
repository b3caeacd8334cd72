import { TidelineError, partitionOf, randomBelow, randomChance, toTidelineError, type Offset, type Rng } from '#kernel';
import { encodeBatch, encodeOp, readAllFound, resultToJson, type FoundEntryMessage, type RecordInput } from '#wire';
import type { GatewayServices } from '../../apps/gateway/src/gateway-services.js';
import type { OperationInput, OperationOutput } from '../support/linearizability.js';
import type { Machine } from './machine.js';
import { TYPED_PREFIX } from './model-of-types.js';
import { EVENTS, THINGS } from './place.js';
import { LIMITED_KEYS } from './reference-view.js';
import type { World } from './world.js';
import type { WriteOutcome } from './write-ledger.js';
import { SYSTEM_USER } from '../../apps/gateway/src/access/user.js';
import { appendNumbered } from './numbered-append.js';

/** Time after which a client without an answer tries another gateway, or stops trying. */
const TIMEOUT_MS = 5000;
const ATTEMPTS_MAX = 4;
/** Registers get new keys this often, which keeps the search for a linearization small. */
const KEY_EPOCH_MS = 8000;
const REGISTERS = 4;
const EXPIRING_KEPT = 12;
const LIMITED_TTL_MS_MAX = 3000;

type Answer<T> = { readonly value: T } | { readonly error: TidelineError };

/** The latest keys with a time to live, which all clients read. */
export class ExpiringKeys {
  readonly keys: string[] = [];

  add(key: string): void {
    this.keys.push(key);
    if (this.keys.length > EXPIRING_KEPT) this.keys.shift();
  }
}

interface SessionState {
  readonly id: number;
  sequence: number;
}

/**
 * A client that runs one operation at a time, through random gateways, over connections that break.
 * It retries a few times under the same idempotency key or sequence number, and reports all results to the checkers.
 */
export class Client {
  completed = 0;
  /** Answers that were not errors. */
  served = 0;
  /** Answers that said that the session is no longer known. */
  evicted = 0;
  private written = 0;
  private gets = 0;
  private expiringReads = 0;
  private stopped = false;
  private session: SessionState | null = null;
  private producer: { readonly producerId: number; readonly epoch: number; firstNumber: number } | null = null;
  /** Ends the register operation under way without an answer. */
  private abandon: (() => void) | null = null;
  private readonly owner: number;

  constructor(
    private readonly world: World,
    readonly number: number,
    private readonly rng: Rng,
    private readonly expiring: ExpiringKeys,
  ) {
    this.owner = 100 + number;
    this.think();
  }

  stop(): void {
    this.stopped = true;
  }

  /** Ends the run for this client. An unanswered request may have taken effect. */
  end(): void {
    this.abandon?.();
  }

  private think(): void {
    const { thinkMs } = this.world.swarm;
    this.world.queue.after(1 + (this.rng.nextU32() / 2 ** 32) * 2 * thinkMs, this.owner, () => {
      if (!this.stopped) this.act();
    });
  }

  private readonly done = (): void => {
    this.completed++;
    this.think();
  };

  private act(): void {
    // Only a leader that dies within a transaction of several batches can leave a part of it.
    if (this.world.swarm.batchBytesMax === 1 && randomChance(this.rng, 0.4)) {
      this.transact();
      return;
    }
    const dice = randomBelow(this.rng, 100);
    if (dice < 50) this.register();
    else if (dice < 60) this.putExpiring();
    else if (dice < 72) this.readExpiring();
    else if (dice < 77) this.command();
    else if (dice < 80) this.transact();
    else if (dice < 91) this.append();
    else if (dice < 95 && this.world.remembersProducers) this.appendCounted();
    else this.appendInSession();
  }

  private value(): string {
    const name = `c${this.number}.${this.written++}`;
    const bytes = randomBelow(this.rng, this.world.swarm.valueBytesMax);
    return bytes > name.length + 1 ? `${name}.${'x'.repeat(bytes - name.length - 1)}` : name;
  }

  private gatewayMachine(): Machine {
    const { machines } = this.world;
    return machines[randomBelow(this.rng, machines.length)];
  }

  /** Sends one request to a random gateway. Without an answer the error is `connection-lost` or `timeout`. */
  private ask<T>(run: (gateway: GatewayServices) => Promise<T>, done: (answer: Answer<T>) => void): void {
    const { network, queue } = this.world;
    const machine = this.gatewayMachine();
    let ended = false;
    const end = (answer: Answer<T>): void => {
      if (ended) return;
      ended = true;
      cancel();
      if ('value' in answer) this.served++;
      done(answer);
    };
    const cancel = queue.after(TIMEOUT_MS, this.owner, () => end({ error: new TidelineError('timeout', 'no answer') }));
    const lost = (): void => end({ error: new TidelineError('connection-lost', 'the connection ended') });
    const answer = (value: Answer<T>): void => network.message(machine.id, this.owner, () => end(value), lost);
    network.message(
      this.owner,
      machine.id,
      () => {
        const { gateway, life } = machine;
        if (gateway === null) {
          answer({ error: new TidelineError('connection-lost', 'nobody listens') });
          return;
        }
        run(gateway).then(
          (value) => machine.life === life && answer({ value }),
          (error: unknown) => machine.life === life && answer({ error: toTidelineError(error) }),
        );
      },
      lost,
    );
  }

  /** Retries retriable errors through random gateways. `mayHaveApplied` says that an earlier attempt may have taken effect. */
  private askWithRetries<T>(
    attempts: number,
    run: (gateway: GatewayServices) => Promise<T>,
    done: (answer: Answer<T>, mayHaveApplied: boolean) => void,
    mayHaveApplied = false,
  ): void {
    this.ask(run, (answer) => {
      if ('value' in answer || attempts <= 1 || !answer.error.retriable) {
        done(answer, mayHaveApplied);
        return;
      }
      const isInDoubt = mayHaveApplied || answer.error.outcome === 'unknown';
      this.world.queue.after(randomBelow(this.rng, 200), this.owner, () =>
        this.askWithRetries(attempts - 1, run, done, isInDoubt),
      );
    });
  }

  private fateOf(answer: Answer<unknown>, mayHaveApplied: boolean): WriteOutcome {
    if ('value' in answer) return 'acknowledged';
    return answer.error.outcome === 'rejected' && !mayHaveApplied ? 'rejected' : 'unknown';
  }

  /* ---- registers: a key, values that are never repeated, linearizable reads ---- */

  private register(): void {
    const { queue, linearizability, ledger, trace } = this.world;
    const key = `r${randomBelow(this.rng, REGISTERS)}.${Math.floor(queue.now / KEY_EPOCH_MS)}`;
    const invokedAt = queue.now;
    let idempotencyKey: string | null = null;
    const record = (input: OperationInput, output: OperationOutput): void => {
      this.abandon = null;
      const returnedAt = output.kind === 'unknown' ? Number.POSITIVE_INFINITY : queue.now;
      linearizability.add({ key, client: this.number, input, output, invokedAt, returnedAt }, idempotencyKey);
      trace.note(`client ${this.number}: ${input.kind} ${key} ${brief(input)} → ${output.kind} ${brief(output)}`);
      this.done();
    };
    const rejected = (): void => {
      this.abandon = null;
      this.done();
    };
    const dice = randomBelow(this.rng, 100);
    const bytes = Buffer.from(key);
    if (dice < 45) {
      this.ask(
        (gateway) => this.linearizableGet(gateway, bytes),
        (answer) => {
          if ('error' in answer) record({ kind: 'get' }, { kind: 'unknown' });
          else {
            const { value: entry } = answer;
            record({ kind: 'get' }, { kind: 'value', value: entry === null ? null : entry.value.toString('latin1') });
          }
        },
      );
      return;
    }
    if (randomChance(this.rng, 0.5)) idempotencyKey = `${this.number}/${this.written}`;
    const attempts = idempotencyKey === null ? 1 : ATTEMPTS_MAX;
    const acks = randomChance(this.rng, 0.5) ? 'quorum' : 'applied';
    const options = { acks, idempotencyKey } as const;
    if (dice < 55) {
      this.written++;
      this.abandon = () => record({ kind: 'delete' }, { kind: 'unknown' });
      this.askWithRetries(
        attempts,
        (gateway) => gateway.writes.delete(SYSTEM_USER, THINGS, bytes, null, options),
        (answer, mayHaveApplied) => {
          const fate = this.fateOf(answer, mayHaveApplied);
          if (fate === 'rejected') rejected();
          else record({ kind: 'delete' }, { kind: fate === 'acknowledged' ? 'done' : 'unknown' });
        },
      );
      return;
    }
    const value = this.value();
    const ifAbsent = dice < 70;
    const input: OperationInput = { kind: ifAbsent ? 'put-if-absent' : 'put', value };
    this.abandon = () => record(input, { kind: 'unknown' });
    this.askWithRetries(
      attempts,
      (gateway) =>
        gateway.writes.put(
          SYSTEM_USER,
          THINGS,
          bytes,
          {
            value: Buffer.from(value, 'latin1'),
            contentType: null,
            ttlMs: null,
            condition: ifAbsent ? { kind: 'absent' } : null,
          },
          options,
        ),
      (answer, mayHaveApplied) => {
        if ('error' in answer && answer.error.code === 'condition-failed') {
          record(input, { kind: 'condition-failed' });
          return;
        }
        const fate = this.fateOf(answer, mayHaveApplied);
        const offset = 'value' in answer ? answer.value.offset : null;
        ledger.wrote({ topic: THINGS, value, fate, offset, once: true, idempotencyKey });
        if (fate === 'rejected') rejected();
        else record(input, { kind: fate === 'acknowledged' ? 'done' : 'unknown' });
        if (offset !== null && randomChance(this.rng, 0.2)) this.readOwn(bytes, offset);
      },
    );
  }

  /** Reads a key. Every second read goes through `getMany`, as when a client asks for two keys in one turn. */
  private async linearizableGet(gateway: GatewayServices, key: Buffer): Promise<FoundEntryMessage | null> {
    const consistency = { kind: 'linearizable' } as const;
    if (this.gets++ % 2 === 0) return (await gateway.reads.get(SYSTEM_USER, THINGS, key, consistency)).entry;
    const partitions = this.world.swarm.partitions;
    const partition = partitionOf(key, partitions);
    const keys = [Buffer.from(`r${this.gets}`), key];
    const { found } = await gateway.reads.getMany(
      SYSTEM_USER,
      { view: THINGS, partition, partitions, keys, bytesMax: 1024 },
      consistency,
    );
    const [, entry] = readAllFound(found, keys.length);
    if (entry === undefined) throw new TidelineError('not-ready', 'the key was not answered');
    return entry;
  }

  /** A session read sees the session's own writes. */
  private readOwn(key: Buffer, offset: Offset): void {
    this.ask(
      (gateway) => gateway.reads.get(SYSTEM_USER, THINGS, key, { kind: 'session', after: offset }),
      (answer) => {
        if ('error' in answer) return;
        this.world.durableReads.ownWrite(this.number, offset, answer.value.position.offset);
      },
    );
  }

  /* ---- keys with a lifetime ---- */

  private putExpiring(): void {
    const { queue, expiry, removedEntries, ledger } = this.world;
    const key = `t.c${this.number}.${this.written}`;
    const value = this.value();
    const ttlMs = 200 + randomBelow(this.rng, 4000);
    this.expiring.add(key);
    this.askWithRetries(
      ATTEMPTS_MAX,
      (gateway) =>
        gateway.writes.put(
          SYSTEM_USER,
          THINGS,
          Buffer.from(key),
          { value: Buffer.from(value, 'latin1'), contentType: null, ttlMs, condition: null },
          { acks: 'quorum', idempotencyKey: key },
        ),
      (answer, mayHaveApplied) => {
        if ('value' in answer) {
          expiry.written(key, queue.now);
          removedEntries.wrote(key, value, queue.now);
        }
        const offset = 'value' in answer ? answer.value.offset : null;
        const fate = this.fateOf(answer, mayHaveApplied);
        ledger.wrote({ topic: THINGS, value, fate, offset, once: true, idempotencyKey: key });
        this.done();
      },
    );
  }

  private readExpiring(): void {
    const { keys } = this.expiring;
    if (keys.length === 0) {
      this.think();
      return;
    }
    const key = keys[randomBelow(this.rng, keys.length)];
    if (randomChance(this.rng, 0.25)) {
      this.renewExpiring(key);
      return;
    }
    const invokedAt = this.world.queue.now;
    if (this.world.swarm.archive !== 'none' && this.expiringReads++ % 2 === 0) {
      this.readWithRemoved(key, invokedAt);
      return;
    }
    this.ask(
      (gateway) => this.linearizableGet(gateway, Buffer.from(key)),
      (answer) => {
        if ('value' in answer) {
          this.world.expiry.read(key, answer.value !== null, invokedAt, this.world.queue.now);
        }
        this.done();
      },
    );
  }

  /** Reads an entry that may have expired. */
  private readWithRemoved(key: string, invokedAt: number): void {
    const { expiry, removedEntries, queue } = this.world;
    this.ask(
      (gateway) => gateway.reads.getOrRemoved(SYSTEM_USER, THINGS, Buffer.from(key), { kind: 'linearizable' }),
      (answer) => {
        if ('value' in answer) {
          removedEntries.looked(key, answer.value, invokedAt, `client ${this.number}`);
          expiry.read(key, answer.value.entry !== null, invokedAt, queue.now);
        }
        this.done();
      },
    );
  }

  /** Changes the time to live of a key. An entry that has expired must not come back. */
  private renewExpiring(key: string): void {
    const [name, ...args] = [['touch'], ['expire', '3000'], ['expire', '100', 'lt'], ['expire', '0']][
      randomBelow(this.rng, 4)
    ];
    const op = encodeOp(
      name,
      args.map((arg) => Buffer.from(arg)),
    );
    const idempotencyKey = `l${this.number}/${this.written++}`;
    this.askWithRetries(
      ATTEMPTS_MAX,
      (gateway) => gateway.writes.command(SYSTEM_USER, THINGS, Buffer.from(key), op, idempotencyKey),
      () => this.done(),
    );
  }

  /* ---- commands of data types ---- */

  private command(): void {
    const { world } = this;
    const { key, op } = this.typedCommand();
    const idempotencyKey = `o${this.number}/${this.written++}`;
    this.askWithRetries(
      ATTEMPTS_MAX,
      (gateway) => gateway.writes.command(SYSTEM_USER, THINGS, key, op, idempotencyKey),
      (answer) => {
        if ('value' in answer) {
          const { partition, offset, result } = answer.value;
          world.viewIsFold.answered(world.things[partition].group, offset, resultToJson(result!.value!));
        }
        this.done();
      },
    );
  }

  private typedCommand(): { readonly key: Buffer; readonly op: Buffer } {
    const { rng } = this;
    const element = `e${randomBelow(rng, 12)}`;
    const [type, name, ...args] = [
      ['counter', 'incrby', String(1 + randomBelow(rng, 9))],
      ['hash', 'hset', element, `${this.number}.${this.written}`],
      ['hash', 'hdel', element],
      ['set', 'sadd', element],
      ['sorted', 'zadd', String(randomBelow(rng, 4)), element],
      ['list', 'rpush', `${this.number}.${this.written}`],
      ['list', 'lpop'],
    ][randomBelow(rng, 7)];
    const op = encodeOp(
      name,
      args.map((arg) => Buffer.from(arg)),
    );
    return { key: Buffer.from(`${TYPED_PREFIX}${type}.${randomBelow(rng, 3)}`), op };
  }

  /** Runs a few commands on keys of one partition, on the condition that a key is present, or absent. */
  private transact(): void {
    const { world, rng } = this;
    const partitions = world.things.length;
    const partition = randomBelow(rng, partitions);
    const some = Array.from({ length: 12 }, () => this.typedCommand());
    const commands = some.filter(({ key }) => partitionOf(key, partitions) === partition).slice(0, 4);
    if (commands.length < 2) {
      this.command();
      return;
    }
    const { key } = commands.pop()!;
    const conditions = [{ key, condition: { kind: randomBelow(rng, 2) === 0 ? 'absent' : 'present' } as const }];
    const idempotencyKey = `t${this.number}/${this.written++}`;
    this.askWithRetries(
      ATTEMPTS_MAX,
      (gateway) => gateway.writes.transaction(SYSTEM_USER, THINGS, { conditions, commands }, idempotencyKey),
      (answer) => {
        const { group } = world.things[partition];
        if ('value' in answer) {
          const { firstOffset, results } = answer.value;
          for (const [i, { value }] of results.entries())
            world.viewIsFold.answered(group, firstOffset + i, resultToJson(value!));
        } else if (answer.error.code === 'condition-failed') {
          world.viewIsFold.answered(group, Number(answer.error.details['offset']), answer.error.code);
        }
        this.done();
      },
    );
  }

  /* ---- records of a log that has no view, or one that may hold only a few of them ---- */

  private event(value: string): RecordInput {
    const record = { value: Buffer.from(value, 'latin1') };
    if (!this.world.hasEvictions) return record;
    const key = Buffer.from(`k${randomBelow(this.rng, LIMITED_KEYS)}`);
    return {
      ...record,
      key,
      ...(randomChance(this.rng, 0.7) && { ttlMs: 1 + randomBelow(this.rng, LIMITED_TTL_MS_MAX) }),
    };
  }

  private append(): void {
    const values = Array.from({ length: 1 + randomBelow(this.rng, 3) }, () => this.value());
    const records = values.map((value) => this.event(value));
    const idempotencyKey = randomChance(this.rng, 0.4) ? `a${this.number}/${this.written}` : null;
    this.askWithRetries(
      idempotencyKey === null ? 1 : ATTEMPTS_MAX,
      (gateway) => gateway.writes.append(SYSTEM_USER, EVENTS, records, { acks: 'quorum', idempotencyKey }),
      (answer, mayHaveApplied) => {
        const fate = this.fateOf(answer, mayHaveApplied);
        for (const [i, value] of values.entries()) {
          const offset =
            'value' in answer && fate === 'acknowledged' ? answer.value.partitions[0].firstOffset + i : null;
          this.world.ledger.wrote({ topic: EVENTS, value, fate, offset, once: true, idempotencyKey });
        }
        this.done();
      },
    );
  }

  /* ---- a producer that numbers its records and sends several batches at once ---- */

  private appendCounted(): void {
    const { producer } = this;
    if (producer === null) {
      this.ask(
        (gateway) => gateway.writes.openSession(SYSTEM_USER, this.world.events),
        (answer) => {
          if ('value' in answer) this.producer = { producerId: answer.value, epoch: 0, firstNumber: 0 };
          this.done();
        },
      );
      return;
    }
    let open = 1 + randomBelow(this.rng, 4);
    let complete = true;
    for (let left = open; left > 0; left--) {
      const values = Array.from({ length: 1 + randomBelow(this.rng, 3) }, () => this.value());
      const records = values.map((value) => this.event(value));
      const numbered = { ...producer, createTime: 1_700_000_000_000 };
      producer.firstNumber += records.length;
      this.askWithRetries(
        ATTEMPTS_MAX,
        (gateway) => appendNumbered(gateway, this.world.events, records, numbered),
        (answer, mayHaveApplied) => {
          const fate = this.fateOf(answer, mayHaveApplied);
          for (const [i, value] of values.entries()) {
            const offset = 'value' in answer ? answer.value.firstOffset + i : null;
            this.world.ledger.wrote({ topic: EVENTS, value, fate, offset, once: true });
          }
          complete &&= fate === 'acknowledged';
          if (--open > 0) return;
          // A batch that was not appended leaves a gap in the sequence, which only a higher epoch can pass.
          if (!complete) this.producer = { ...producer, epoch: producer.epoch + 1, firstNumber: 0 };
          this.done();
        },
      );
    }
  }

  /* ---- a session of the client's own ---- */

  private appendInSession(): void {
    const { session } = this;
    if (session === null) {
      this.ask(
        (gateway) => gateway.writes.openSession(SYSTEM_USER, this.world.events),
        (answer) => {
          if ('value' in answer) this.session = { id: answer.value, sequence: 0 };
          this.done();
        },
      );
      return;
    }
    const value = this.value();
    const sequence = ++session.sequence;
    const batch = encodeBatch([this.event(value)], {
      createTime: 1_700_000_000_000,
      session: { low: session.id, high: 0, sequence },
    });
    const run = (gateway: GatewayServices): Promise<{ firstOffset: Offset }> =>
      gateway.writes.appendBatch(SYSTEM_USER, this.world.events, Buffer.from(batch), {
        acks: 'quorum',
        timeoutMs: 3000,
      });
    const twice = randomChance(this.rng, 0.2);
    let open = twice ? 2 : 1;
    const offsets: Offset[] = [];
    let doubted = twice;
    let last: Answer<{ firstOffset: Offset }> | null = null;
    const ended = (answer: Answer<{ firstOffset: Offset }>, mayHaveApplied: boolean): void => {
      if ('value' in answer) offsets.push(answer.value.firstOffset);
      doubted ||= mayHaveApplied;
      last = answer;
      if (--open > 0) return;
      this.world.exactlyOnce.answeredTwice(`session ${session.id} sequence ${sequence}`, offsets);
      const fate = offsets.length > 0 ? 'acknowledged' : this.fateOf(last, doubted);
      this.world.ledger.wrote({ topic: EVENTS, value, fate, offset: offsets[0] ?? null, once: true });
      if ('error' in answer && answer.error.code === 'session-expired') this.evicted++;
      // A sequence number that was rejected, or whose outcome is unknown, ends the session.
      if (fate !== 'acknowledged') this.session = null;
      this.done();
    };
    this.askWithRetries(ATTEMPTS_MAX, run, ended);
    if (twice) this.askWithRetries(ATTEMPTS_MAX, run, ended);
  }
}

const brief = (of: OperationInput | OperationOutput): string =>
  'value' in of ? (of.value === null ? 'nothing' : of.value.slice(0, 24)) : '';
