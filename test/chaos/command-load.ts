import { randomBelow, randomChance, type Rng } from '#kernel';
import type { CallResult, ChaosClient, CommandResult } from './chaos-client.js';
import type { Findings } from './final-checks.js';
import type { Pace } from './pace.js';
import { RestChaosClient } from './rest-client.js';
import type { Statistics } from './statistics.js';

const COUNTERS = 3;
/** Every push encodes the whole list, so a new list is begun after this many pushes. */
const PUSHES_PER_LIST = 200;
/** The share of commands by REST that are sent once more, under the same key, after their answers. */
const RESENT_SHARE = 0.1;

type Outcome = CallResult<CommandResult>;

/** One command with its times and its outcome. */
export interface CommandRecord {
  readonly key: string;
  readonly value: string;
  readonly invokedAt: number;
  readonly returnedAt: number;
  readonly outcome: Outcome;
}

/**
 * Sends commands of data types whose results show that they took effect once. `incr` gives every caller a different number.
 * `rpush` returns the position at which its unique value must be found in the end.
 */
export class CommandLoad {
  readonly counted: CommandRecord[] = [];
  readonly pushed: CommandRecord[] = [];
  /** Descriptions of repeated commands whose second answer differed from the first. */
  readonly changed: string[] = [];
  repeated = 0;
  private pushes = 0;
  private running = true;
  private readonly workers: Promise<void>[];

  constructor(
    private readonly parts: {
      readonly clients: readonly ChaosClient[];
      readonly statistics: Statistics;
      readonly pace: Pace;
      readonly rng: Rng;
    },
  ) {
    this.workers = parts.clients.map((client) => this.work(client));
  }

  private async work(client: ChaosClient): Promise<void> {
    const { rng, pace } = this.parts;
    for (;;) {
      await pace.turn();
      if (!this.running) return;
      if (randomChance(rng, 0.5)) await this.count(client);
      else await this.push(client);
    }
  }

  private async count(client: ChaosClient): Promise<void> {
    const key = `count-${randomBelow(this.parts.rng, COUNTERS)}`;
    await this.operate(client, this.counted, { key, op: 'incr', args: [] }, '');
  }

  private async push(client: ChaosClient): Promise<void> {
    const n = this.pushes++;
    const key = `list-${Math.floor(n / PUSHES_PER_LIST)}`;
    const value = `push ${n}`;
    await this.operate(client, this.pushed, { key, op: 'rpush', args: [value] }, value);
  }

  private async operate(
    client: ChaosClient,
    records: CommandRecord[],
    command: { readonly key: string; readonly op: string; readonly args: readonly string[] },
    value: string,
  ): Promise<void> {
    const { statistics, rng } = this.parts;
    const invokedAt = performance.now();
    const idempotencyKey = client instanceof RestChaosClient ? client.nextIdempotencyKey() : null;
    const send = (): Promise<Outcome> =>
      client instanceof RestChaosClient && idempotencyKey !== null
        ? client.commandUnder(idempotencyKey, command)
        : client.command(command);
    const outcome = await send();
    records.push({ key: command.key, value, invokedAt, returnedAt: performance.now(), outcome });
    statistics.count(
      command.op,
      outcome.kind === 'ok' ? 'done' : outcome.kind,
      outcome.kind === 'ok' ? '' : outcome.code,
    );
    if (outcome.kind !== 'ok') return;
    statistics.acknowledged();
    if (idempotencyKey === null || !randomChance(rng, RESENT_SHARE)) return;
    const again = await send();
    if (again.kind !== 'ok') return;
    this.repeated++;
    if (again.value.offset !== outcome.value.offset || again.value.result !== outcome.value.result)
      this.changed.push(
        `${command.op} on ${command.key} by ${client.name} was answered with ${JSON.stringify(outcome.value)}, and sent again with ${JSON.stringify(again.value)}`,
      );
  }

  async stop(): Promise<void> {
    this.running = false;
    await Promise.all(this.workers);
  }
}

/** Compares the answers to the commands with the final values. */
export const checkCommands = async (load: CommandLoad, client: ChaosClient): Promise<Findings> => {
  const findings = [...load.changed];
  for (const [key, commands] of byKey(load.counted)) {
    const end = await client.get(key);
    if (end.kind === 'ok') findings.push(...checkCounter(key, commands, Number(end.value ?? 0)));
    else findings.push(`${key} could not be read at the end: ${end.code}`);
  }
  for (const [key, commands] of byKey(load.pushed)) {
    const end = await client.command({ key, op: 'lrange', args: ['0', '-1'] });
    if (end.kind === 'ok') findings.push(...checkList(key, commands, end.value.result as readonly string[]));
    else findings.push(`${key} could not be read at the end: ${end.code}`);
  }
  return findings;
};

const byKey = (commands: readonly CommandRecord[]): Map<string, CommandRecord[]> => {
  const map = new Map<string, CommandRecord[]>();
  for (const command of commands) {
    const list = map.get(command.key);
    if (list) list.push(command);
    else map.set(command.key, [command]);
  }
  return map;
};

/** Checks that acknowledged increments returned distinct numbers in real-time order, and that the final value fits their count. */
export const checkCounter = (key: string, commands: readonly CommandRecord[], end: number): Findings => {
  const findings: string[] = [];
  const acknowledged = commands.flatMap(({ outcome, invokedAt, returnedAt }) =>
    outcome.kind === 'ok' ? [{ number: outcome.value.result as number, invokedAt, returnedAt }] : [],
  );
  const unknown = commands.filter(({ outcome }) => outcome.kind === 'unknown').length;
  if (end < acknowledged.length || end > acknowledged.length + unknown)
    findings.push(
      `${key} is ${end} after ${acknowledged.length} acknowledged increments and ${unknown} of unknown outcome`,
    );
  const seen = new Set<number>();
  for (const { number } of acknowledged) {
    if (seen.has(number)) findings.push(`${key}: two increments were answered with ${number}`);
    if (!(number >= 1 && number <= end)) findings.push(`${key}: an increment was answered with ${number} of ${end}`);
    seen.add(number);
  }
  // An increment with a larger number must not have been answered before one with a smaller number began.
  acknowledged.sort((a, b) => a.number - b.number);
  let latestInvokedAt = Number.NEGATIVE_INFINITY;
  let latestNumber = 0;
  for (const { number, invokedAt, returnedAt } of acknowledged) {
    if (returnedAt < latestInvokedAt)
      findings.push(`${key}: the increment to ${number} was answered before the one to ${latestNumber} began`);
    if (invokedAt > latestInvokedAt) [latestInvokedAt, latestNumber] = [invokedAt, number];
  }
  return findings;
};

/** Checks that every acknowledged push is at the position that it returned, that no rejected one is there, and none twice. */
export const checkList = (key: string, commands: readonly CommandRecord[], end: readonly string[] | null): Findings => {
  const findings: string[] = [];
  const list = end ?? [];
  const positions = new Map<string, number>();
  for (const [position, value] of list.entries()) {
    if (positions.has(value))
      findings.push(`${key}: ${value} is there twice, at ${positions.get(value)} and ${position}`);
    positions.set(value, position);
  }
  for (const { value, outcome } of commands) {
    const position = positions.get(value);
    if (outcome.kind === 'rejected' && position !== undefined)
      findings.push(`${key}: ${value} was refused and is there`);
    if (outcome.kind === 'ok' && position !== (outcome.value.result as number) - 1)
      findings.push(
        `${key}: ${value} was acknowledged as number ${String(outcome.value.result)} and is ${position === undefined ? 'missing' : `number ${position + 1}`}`,
      );
    positions.delete(value);
  }
  for (const value of positions.keys()) findings.push(`${key}: ${value} was never pushed and is there`);
  return findings;
};
