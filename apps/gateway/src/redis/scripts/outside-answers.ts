import type { Reply } from '#redis';
import { replyOf } from '../errors.js';
import type { RedisSession } from '../redis-session.js';

/** The memory of an answer beside the text of its command. */
const KEPT_BYTES = 256;

const questionOf = (command: readonly Buffer[]): string =>
  command.map((word) => `${word.length} ${word.toString('latin1')}`).join('');

/** Returns the cursor that a reply to SCAN gives, or null at the end of the scan. */
const cursorOf = (reply: Reply): Buffer | null => {
  const cursor = reply.tag === 'list' ? reply.value[0] : null;
  return cursor?.tag === 'bytes' && cursor.value.toString() !== '0' ? cursor.value : null;
};

/**
 * The answers to one job's commands that need more than entries: KEYS, DBSIZE, MEMORY USAGE and the pages of SCAN. They are kept for the
 * job's later runs. Lua cannot pause within `pcall`, so a script begins again whenever it has to wait there, for such an answer or, on a
 * separate gateway, for a key that it has not declared. It is stopped after ten seconds of that.
 */
export class OutsideAnswers {
  /** The memory of the questions. */
  bytes = 0;
  private readonly answers = new Map<string, Reply>();
  /** The pages that the next page of the job's latest scan is fetched with, and the cursor of that page. */
  private scan: { readonly pages: number; readonly cursor: Buffer } | null = null;

  constructor(private readonly session: RedisSession) {}

  clear(): void {
    this.answers.clear();
    this.bytes = 0;
    this.scan = null;
  }

  /** Returns the answer, or a promise that resolves when it has arrived. The command must be valid and allowed. */
  ask(command: readonly Buffer[]): Reply | Promise<void> {
    const known = this.answers.get(questionOf(command));
    if (known !== undefined) return known;
    return /^scan$/i.test(command[0].toString('latin1'))
      ? this.fetchPages(command)
      : this.fetch(command).then(() => undefined);
  }

  /** Within `pcall` a script begins again whenever it has to wait. So a scan that goes on gets twice as many pages each time. */
  private async fetchPages([name, first, ...options]: readonly Buffer[]): Promise<void> {
    const { session } = this;
    const pages = this.scan?.cursor.equals(first) ? this.scan.pages : 1;
    let cursor: Buffer | null = first;
    for (let page = 0; page < pages && cursor !== null; page++) {
      cursor = cursorOf(await this.fetch([name, cursor, ...options]));
      // A gateway's reads of a partition never go back in time, so only the first page needs a barrier.
      session.readOnly = session.server.partitions(session) === 1;
    }
    session.readOnly = false;
    this.scan = cursor && { pages: 2 * pages, cursor };
  }

  private async fetch(command: readonly Buffer[]): Promise<Reply> {
    const { session } = this;
    const [name, ...args] = command;
    const question = questionOf(command);
    this.bytes += KEPT_BYTES + question.length;
    let reply: Reply;
    try {
      const plan = session.server.commands.get(name.toString('latin1').toLowerCase())!.plan(args, session);
      reply = await (plan.does === 'wait' ? plan.run() : session.server.execute(plan, session));
    } catch (error) {
      reply = replyOf(error, { wrote: false });
    }
    this.answers.set(question, reply);
    return reply;
  }
}
