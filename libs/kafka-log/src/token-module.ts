import { statSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';
import { TidelineError } from '#kernel';
import type { IssuedToken, TokenSource } from './bearer-tokens.js';

const REASON_LENGTH_MAX = 300;
/** A word of this length in an error of the module may be a key or a token. */
const LONG_WORD = /[\w+=.~%-]{32,}/g;

/**
 * Answers each message with a token or a failure. A module that cannot be loaded ends the thread, so that the next one reads it again.
 * TypeScript's CommonJS output has its default export one level deeper.
 */
const THREAD = `import('node:worker_threads').then(async ({ parentPort, workerData }) => {
  const { default: exported } = await import(workerData);
  const issue = exported?.default ?? exported;
  if (typeof issue !== 'function') throw new Error('its default export is no function');
  parentPort.on('message', async () => {
    try {
      const answer = await issue();
      parentPort.postMessage(JSON.parse(JSON.stringify({
        token: typeof answer === 'string' ? answer : answer?.token,
        expiresAt: answer?.expiresAt?.valueOf(),
      })));
    } catch (error) {
      parentPort.postMessage({ failure: String(error?.message || error) });
    }
  });
}).catch((error) => process.nextTick(() => { throw error; }));`;

type ThreadAnswer = IssuedToken | { readonly failure: string };

/**
 * Gets tokens from the default export of a user's module. It runs in a thread, where it can neither block nor end the node. The module is
 * loaded again after it has crashed, or after a call has taken ten seconds.
 */
export class TokenModule implements TokenSource {
  readonly name: string;
  private thread: Worker | null = null;
  private settle: (answer: ThreadAnswer) => void = () => undefined;

  /** @throws TidelineError `bad-option` */
  constructor(private readonly file: string) {
    this.name = `the module ${file}`;
    if (statSync(file, { throwIfNoEntry: false })?.isFile() !== true)
      throw new TidelineError('bad-option', `kafka-token names ${file}, which is no file`);
  }

  async issue(): Promise<IssuedToken> {
    const answer = await new Promise<ThreadAnswer>((resolve) => {
      this.settle = resolve;
      (this.thread ??= this.start()).postMessage(null, []);
    });
    if (!('failure' in answer)) return answer;
    throw new Error(answer.failure.split('\n', 1)[0].replaceAll(LONG_WORD, '…').slice(0, REASON_LENGTH_MAX));
  }

  reset(): void {
    this.end('it was stopped');
  }

  private start(): Worker {
    const thread = new Worker(THREAD, { eval: true, workerData: pathToFileURL(this.file).href });
    thread.on('message', (answer: ThreadAnswer) => this.thread === thread && this.settle(answer));
    thread.on('error', (error: Error | null) => this.thread === thread && this.end(String(error?.message ?? error)));
    thread.on('exit', (code) => this.thread === thread && this.end(`it has exited with code ${code}`));
    thread.unref();
    return thread;
  }

  private end(failure: string): void {
    void this.thread?.terminate();
    this.thread = null;
    this.settle({ failure });
  }
}
