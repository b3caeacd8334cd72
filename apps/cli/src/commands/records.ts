import { TypedValue, type TailFrom, type ValueInput } from '#client';
import { JSON_TYPE, PARTITIONS_MAX, mayBeJson } from '#kernel';
import type { Command } from 'commander';
import { UsageError } from '../exit-code.js';
import { isJson, printObject, recordLine } from '../output.js';
import { asWrite, countOption, durationOption, timeOption, withClient } from '../session.js';

interface AppendOptions {
  readonly key?: string;
  readonly type?: string;
  readonly ttl?: string;
  readonly partition?: string;
  readonly acks: string;
}

interface TailCommandOptions {
  readonly from: string;
  readonly partition?: string;
  readonly limit?: string;
  readonly raw?: boolean;
  readonly effects?: boolean;
}

const ACKS = ['none', 'leader', 'quorum'] as const;

export const registerRecordCommands = (program: Command): void => {
  program
    .command('append')
    .description('append a record to a topic')
    .argument('<topic>')
    .argument('<value>', 'the value: a JSON object or array, or any text; - reads it from standard input')
    .option('-k, --key <key>', 'record key')
    .option('-t, --type <type>', 'event type')
    .option('--ttl <duration>', "time to live of the record's entry in the view, e.g. 30s")
    .option(
      '-p, --partition <n>',
      'append to this partition; a view does not find a key outside the partition of its hash',
    )
    .option(
      '--acks <acks>',
      'quorum waits until a majority has the record on disk, and so does leader; none does not wait',
      'quorum',
    )
    .action(async (topic: string, value: string, options: AppendOptions, command: Command) => {
      const acks = ACKS.find((one) => one === options.acks);
      if (!acks) throw new UsageError(`--acks ${options.acks}: ${ACKS.join(', ')}`);
      const record = {
        value: typedValue(value === '-' ? await standardInput() : Buffer.from(value)),
        ...(options.key === undefined ? {} : { key: options.key }),
        ...(options.type === undefined ? {} : { type: options.type }),
        ...(options.ttl === undefined ? {} : { ttlMs: durationOption('--ttl', options.ttl) }),
      };
      const partition = partitionOption(options.partition);
      await withClient(command, async ({ client, format }) => {
        const [appended] = await asWrite(
          client.append(topic, [record], { acks, ...(partition === undefined ? {} : { partition }) }),
        );
        printObject(format, { ...appended });
      });
    });

  program
    .command('tail')
    .description("print a topic's records as JSON lines as they are committed")
    .argument('<topic>')
    .option(
      '-f, --from <position>',
      'where to start: earliest, latest, an offset (with --partition), or a time such as 2026-03-01T09:00 or 10m ago',
      'latest',
    )
    .option('-p, --partition <n>', 'read only this partition')
    .option('-n, --limit <n>', 'stop after this many records')
    .option('--effects', "print the result of each data type's command, such as incrby, in place of the command")
    .option(
      '--raw',
      'also print rejected writes, the records that hold the conditions of transactions, and the outcome of each write under a condition',
    )
    .action(async (topic: string, options: TailCommandOptions, command: Command) => {
      const from = fromOption(options.from);
      const partition = partitionOption(options.partition);
      const limit =
        options.limit === undefined
          ? Number.POSITIVE_INFINITY
          : countOption('--limit', options.limit, { min: 1, max: Number.MAX_SAFE_INTEGER });
      await withClient(command, async ({ client }) => {
        // An older node does not tell, and the tail reports any other error itself.
        const isDeclared = (await client.declaration(topic).catch(() => null)) !== null;
        let printed = 0;
        const records = client.tail(topic, {
          from,
          raw: options.raw,
          effects: options.effects,
          ...(partition === undefined ? {} : { partition }),
        });
        await new Promise<void>((resolve, reject) => {
          const stop = (): void => {
            subscription.unsubscribe();
            process.off('SIGINT', stop);
            resolve();
          };
          const subscription = records.subscribe({
            next: (record) => {
              if (printed >= limit) return;
              printed++;
              console.log(recordLine(record, { isDeclared }));
              if (printed >= limit) queueMicrotask(stop);
            },
            error: reject,
            complete: stop,
          });
          process.on('SIGINT', stop);
        });
      });
    });
};

const partitionOption = (text: string | undefined): number | undefined =>
  text === undefined ? undefined : countOption('--partition', text, { min: 0, max: PARTITIONS_MAX - 1 });

const fromOption = (text: string): TailFrom => {
  if (text === 'earliest' || text === 'latest') return text;
  if (/^\d+$/.test(text)) return Number(text);
  return new Date(timeOption('--from', text, 'earliest, latest, an offset, '));
};

/** A JSON object or array gets the JSON content type, as in REST, so that all readers treat it as JSON. */
const typedValue = (bytes: Buffer): ValueInput =>
  mayBeJson(bytes) && isJson(bytes.toString()) ? new TypedValue(bytes, JSON_TYPE) : bytes;

const standardInput = async (): Promise<Buffer> => {
  const chunks: Buffer[] = [];
  for await (const chunk of process.stdin) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
};
