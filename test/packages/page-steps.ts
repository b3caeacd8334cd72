import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from '@jest/globals';
import { untilTrue } from '../support/until-true.js';

const START_MS = 120_000;

/** A code block of a page. A file's block follows a line that ends with its path and a colon. */
export interface Block {
  readonly file: string | undefined;
  readonly language: string;
  readonly code: string;
}

export const blocksOf = (page: string): Block[] =>
  [...readFileSync(page, 'utf8').matchAll(/(?:`([\w./-]+)`:\n\n)?^```(\w+)\n(.*?)^```/gms)].map(
    ([, file, language, code]) => ({ file, language, code }),
  );

/** Returns a documentation page's snippets in one language, in order. Incomplete snippets are marked `typescript` instead of `ts`. */
export const snippetsOf = (page: string, language: string): string[] =>
  blocksOf(page)
    .filter((block) => block.language === language)
    .map(({ code }) => code);

/** Returns each `$ command` of a block, and the lines below it. Indented lines continue a command. */
export const stepsOf = ({ code }: Block): { readonly command: string; readonly printed: string }[] =>
  [...code.matchAll(/^\$ (.*\n(?: .*\n)*)((?:[^$].*\n)*)/gm)].map(([, command, printed]) => ({
    command,
    printed: printed.trim(),
  }));

/** Does in a folder what a page tells its reader, with free ports in place of 7400 and 3000. */
export class PageReader {
  readonly nodeUrl: string;
  readonly appUrl: string;
  private readonly env: NodeJS.ProcessEnv;
  private readonly stops: (() => Promise<unknown>)[] = [];

  constructor(
    private readonly folder: string,
    private readonly basePort: number,
    env: NodeJS.ProcessEnv = process.env,
  ) {
    const appPort = basePort + 50;
    this.nodeUrl = `127.0.0.1:${basePort}`;
    this.appUrl = `127.0.0.1:${appPort}`;
    this.env = { ...env, PORT: String(appPort) };
  }

  save({ file, code }: Block): void {
    const path = join(this.folder, file!);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, code.replace("['127.0.0.1:7401']", `['127.0.0.1:${this.basePort + 1}']`));
  }

  async run(command: string): Promise<string> {
    const local = command.replaceAll('localhost:7400', this.nodeUrl).replaceAll('localhost:3000', this.appUrl);
    const env = { ...this.env, TIDELINE_ADDRESS: `127.0.0.1:${this.basePort + 1}` };
    const running = promisify(execFile)('sh', ['-c', local], { cwd: this.folder, env });
    return (await running.catch(({ message, stdout }) => Promise.reject(new Error(`${message}${stdout}`)))).stdout;
  }

  /** Runs each command of the block, and expects it to print the lines below it. `ignoring` matches what differs from run to run. */
  async type(block: Block, { ignoring }: { readonly ignoring?: RegExp } = {}): Promise<void> {
    const steady = (text: string): string => (ignoring ? text.replaceAll(ignoring, '') : text).trim();
    for (const { command, printed } of stepsOf(block))
      expect([command, steady(await this.run(command))]).toEqual([command, steady(printed)]);
  }

  startNode(command: string): Promise<void> {
    return this.start(command, { TIDELINE_BASE_PORT: String(this.basePort) }, `${this.nodeUrl}/readyz`);
  }

  startApp(command: string): Promise<void> {
    return this.start(command, { TIDELINE_ADDRESS: `127.0.0.1:${this.basePort + 1}` }, this.appUrl);
  }

  private async start(command: string, env: NodeJS.ProcessEnv, url: string): Promise<void> {
    // A process group lets a signal reach the programs that npm starts, as Ctrl-C does.
    const child = spawn('sh', ['-c', command], { cwd: this.folder, env: { ...this.env, ...env }, detached: true });
    let printed = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (printed += data));
    const closed = once(child, 'close');
    this.stops.push(async () => {
      if (child.exitCode === null) process.kill(-child.pid!, 'SIGINT');
      await closed;
    });
    const answers = async (): Promise<boolean> => {
      if (child.exitCode !== null) throw new Error(`${command} has ended: ${printed}`);
      return (await fetch(`http://${url}`).catch(() => null))?.ok === true;
    };
    await untilTrue(command, answers, START_MS);
  }

  /** Ends the started programs, the last one first. */
  async stop(): Promise<void> {
    for (const stop of this.stops.splice(0).reverse()) await stop();
  }
}
