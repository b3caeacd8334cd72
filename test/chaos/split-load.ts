import { setTimeout } from 'node:timers/promises';
import type { TidelineClient } from '#client';
import { isTidelineError } from '#kernel';
import { checkCounter, type CommandRecord } from './command-load.js';
import { Countdown } from './countdown.js';
import type { Findings } from './final-checks.js';
import { outcome } from './native-client.js';

const PARTITIONS = 4;
const KEYS = 6;
const STEP_MS = 100;
/** Time for which a topic is written before and after its split. */
const MARGIN_MS = 1500;
/** Records of one key that are sent without waiting for each other. */
const PIPELINED = 3;
const TAILED_MS_MAX = 90_000;

/** One topic that is split while clients count in it, append numbered records to it and follow it. */
class SplitTopic {
  private readonly counted: CommandRecord[] = [];
  private readonly acknowledged = new Set<string>();
  private readonly tailed = new Set<string>();
  private readonly findings: string[] = [];
  private readonly ending = new AbortController();
  private isWritten = true;

  constructor(
    private readonly name: string,
    private readonly clients: readonly TidelineClient[],
  ) {}

  async run(): Promise<void> {
    const { name, clients } = this;
    const [client] = clients;
    await this.persistently(() =>
      client.createTopic(name).catch((error: unknown) => {
        if (!isTidelineError(error, 'topic-exists')) throw error;
      }),
    );
    await this.persistently(() => clients.at(-1)!.describeTopic(name));
    this.follow(clients.at(-1)!);
    const writers = Array.from({ length: KEYS }, (_, i) => this.write(clients[i % clients.length], i));
    await setTimeout(MARGIN_MS);
    await this.persistently(() => client.alterTopic(name, { partitions: PARTITIONS }));
    await setTimeout(MARGIN_MS);
    this.isWritten = false;
    await Promise.all(writers);
  }

  private async persistently(call: () => Promise<unknown>): Promise<void> {
    for (const countdown = new Countdown(2 * TAILED_MS_MAX); ; await setTimeout(STEP_MS)) {
      const result = await outcome(call());
      if (result.kind === 'ok') return;
      if (countdown.isOver) return void this.findings.push(`${this.name} is not split: ${result.code}`);
    }
  }

  private follow(client: TidelineClient): void {
    const last = new Map<string, number>();
    client.tail(this.name, { from: 'earliest', signal: this.ending.signal }).subscribe({
      next: ({ key, value }) => {
        const [text, number] = [String(key), Number(String(value))];
        if (!text.startsWith('record')) return;
        if (number <= (last.get(text) ?? 0))
          this.findings.push(`${this.name}: a tail gets ${text} ${number} after ${last.get(text)}`);
        last.set(text, number);
        this.tailed.add(`${text} ${number}`);
      },
      error: (error: Error) => this.findings.push(`${this.name}: a tail ends: ${error.message}`),
    });
  }

  private async write(client: TidelineClient, writer: number): Promise<void> {
    const append = async (number: number): Promise<void> => {
      const { kind } = await outcome(client.append(this.name, { key: `record-${writer}`, value: `${number}` }));
      if (kind === 'ok') this.acknowledged.add(`record-${writer} ${number}`);
    };
    for (let round = 0; this.isWritten; round++) {
      const [key, invokedAt] = [`count-${(writer + round) % KEYS}`, performance.now()];
      const result = await outcome(client.command(this.name, key, 'incr'));
      this.counted.push({ key, value: '', invokedAt, returnedAt: performance.now(), outcome: result });
      await Promise.all(Array.from({ length: PIPELINED }, (_, i) => append(round * PIPELINED + i + 1)));
      await setTimeout(STEP_MS);
    }
  }

  async check(): Promise<Findings> {
    const { name, findings, counted } = this;
    const missing = (): string[] => [...this.acknowledged].filter((record) => !this.tailed.has(record));
    for (const countdown = new Countdown(TAILED_MS_MAX); missing().length > 0 && !countdown.isOver;)
      await setTimeout(STEP_MS);
    this.ending.abort();
    findings.push(...missing().map((record) => `${name}: a tail lacks ${record}`));
    for (const key of new Set(counted.map((command) => command.key))) {
      const end = Number(String((await this.clients[0].get(name, key))?.value ?? 0));
      findings.push(
        ...checkCounter(
          `${name} ${key}`,
          counted.filter((command) => command.key === key),
          end,
        ),
      );
    }
    return findings;
  }
}

/** Creates and splits one topic after the other. The topics stay, so that the checks of views and disks cover them. */
export class SplitLoad {
  readonly topics: SplitTopic[] = [];
  private readonly stopping = new AbortController();
  private readonly running: Promise<void>;

  constructor(clients: readonly TidelineClient[], splits: { readonly count: number; readonly everyMs: number }) {
    this.running = (async () => {
      const { signal } = this.stopping;
      while (this.topics.length < splits.count) {
        await setTimeout(splits.everyMs, null, { signal }).catch(() => undefined);
        if (signal.aborted) return;
        this.topics.push(new SplitTopic(`split-${this.topics.length}`, clients));
        await this.topics.at(-1)!.run();
      }
    })();
  }

  stop(): Promise<void> {
    this.stopping.abort();
    return this.running;
  }

  async check(): Promise<Findings> {
    return (await Promise.all(this.topics.map((topic) => topic.check()))).flat();
  }
}
