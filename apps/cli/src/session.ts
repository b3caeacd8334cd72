import { TidelineClient } from '#client';
import { BYTE_SIZE_SYNTAX, TIME_SYNTAX, parseByteSize, parseDurationMs, parseTimeMs } from '#kernel';
import type { Command } from 'commander';
import { credentials } from './credentials.js';
import { UsageError } from './exit-code.js';
import { isOutputFormat, type OutputFormat } from './output.js';

const writeFailures = new WeakSet<object>();

/** Tells whether the error came out of a command that writes, because an unknown outcome then has an exit code of its own. */
export const isWriteFailure = (error: unknown): boolean =>
  typeof error === 'object' && error !== null && writeFailures.has(error);

export const asWrite = async <T>(work: Promise<T>): Promise<T> => {
  try {
    return await work;
  } catch (error) {
    if (typeof error === 'object' && error !== null) writeFailures.add(error);
    throw error;
  }
};

export interface Session {
  readonly client: TidelineClient;
  readonly format: OutputFormat;
}

/** Options given before the command. */
interface GlobalOptions {
  readonly address: string;
  readonly output: string;
  readonly json?: boolean;
  readonly timeout: string;
  readonly tls?: boolean;
}

const globalsOf = (command: Command): GlobalOptions => command.optsWithGlobals<GlobalOptions>();

export const formatOf = (command: Command): OutputFormat => {
  const { output, json } = globalsOf(command);
  if (json === true) return 'json';
  if (!isOutputFormat(output)) throw new UsageError(`--output ${output}: table or json`);
  return output;
};

export const addressesOf = (command: Command): string[] =>
  globalsOf(command)
    .address.split(',')
    .map((one) => one.trim());

export const connectTo = (command: Command, addresses: readonly string[]): Promise<TidelineClient> => {
  const { timeout, tls = false } = globalsOf(command);
  const ms = durationOption('--timeout', timeout);
  const isGiven = command.getOptionValueSourceWithGlobals('timeout') !== 'default';
  return TidelineClient.connect({
    addresses,
    ...(isGiven && { timeoutMs: ms }),
    name: 'tideline cli',
    tls,
    ...credentials(),
  });
};

/** Runs a function with a connected client, and closes the client afterwards. */
export const withClient = async <T>(command: Command, run: (session: Session) => Promise<T>): Promise<T> => {
  const client = await connectTo(command, addressesOf(command));
  try {
    return await run({ client, format: formatOf(command) });
  } finally {
    await client.close();
  }
};

export const durationOption = (name: string, text: string): number => {
  const ms = parseDurationMs(text);
  if (ms === undefined) throw new UsageError(`${name} ${text}: a duration such as 500ms, 30s, 5m, 2h or 7d`);
  return ms;
};

/** Reads a time, as ms since 1970. `also` names other values that the option takes, for the message. */
export const timeOption = (name: string, text: string, also = ''): number => {
  const ms = parseTimeMs(text, Date.now());
  if (ms === undefined) throw new UsageError(`${name} ${text}: ${also}${TIME_SYNTAX}`);
  return ms;
};

export const sizeOption = (name: string, text: string): number => {
  const bytes = parseByteSize(text);
  if (bytes === undefined) throw new UsageError(`${name} ${text}: ${BYTE_SIZE_SYNTAX}`);
  return bytes;
};

export const countOption = (
  name: string,
  text: string,
  range: { readonly min: number; readonly max: number },
): number => {
  const value = Number(text);
  if (!Number.isInteger(value) || value < range.min || value > range.max)
    throw new UsageError(`${name} ${text}: a whole number from ${range.min} to ${range.max}`);
  return value;
};
