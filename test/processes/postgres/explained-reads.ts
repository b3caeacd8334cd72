/** The default reads of the random work. One may be refused for a while, but after half a minute the status must say why. */
import { setTimeout as pause } from 'node:timers/promises';
import type pg from 'pg';
import { ReadFailures } from '../../support/read-failures.js';
import type { NodeProcess } from '../../support/test-process.js';
import { untilTrue } from '../../support/until-true.js';
import { problemsOf } from './bank.js';

/** A stream that stands for this long makes reads fail from their first timeout on, and for more than half a minute. */
const HELD_MS = 55_000;
const UNANSWERED_MS_MAX = HELD_MS + 30_000;

type ReadNode = Pick<NodeProcess, 'url' | 'basePort'>;

/** Resolves with the entries of the first answer. @throws (rejects) if the status does not explain a long wait for it */
export const firstEntriesOf = async ({ url, basePort }: ReadNode, view: string): Promise<Record<string, unknown>> => {
  const failures = new ReadFailures(() => problemsOf(basePort));
  let body: { entries?: { key: string; value: unknown }[] } = {};
  const isAnswered = async (): Promise<boolean> => {
    const beganMs = performance.now();
    body = (await (await fetch(`${url}/v1/views/${view}/entries?values=true&limit=1000`)).json()) as typeof body;
    if (body.entries === undefined) await failures.failed(view, beganMs, JSON.stringify(body));
    return body.entries !== undefined;
  };
  await untilTrue(`an answer of ${view}`, isAnswered, UNANSWERED_MS_MAX).catch((error: Error) => {
    throw new Error(`${error.message}: ${JSON.stringify(body)}`);
  });
  return Object.fromEntries(body.entries!.map(({ key, value }) => [key, value]));
};

/** Stops the server's process that sends the changes, and lets it go on much later. */
export const holdStream = async (node: ReadNode, client: pg.Client): Promise<void> => {
  await firstEntriesOf(node, 'mails');
  const sender = 'select active_pid pid from pg_replication_slots where active and not temporary';
  const [{ pid }] = (await client.query<{ pid: number }>(sender)).rows;
  process.kill(pid, 'SIGSTOP');
  // The server may have been stopped by then.
  pause(HELD_MS)
    .then(() => process.kill(pid, 'SIGCONT'))
    .catch(() => undefined);
  await client.query("select pg_logical_emit_message(true, 'other', '')");
};
