import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect } from '@jest/globals';
import { isReadyAt } from '../../apps/cli/src/cluster-launcher.js';
import type { Block } from '../packages/page-steps.js';
import { TIDELINE } from '../support/command-line.js';
import { reservePorts } from '../support/free-ports.js';
import { TestProcess } from '../support/test-process.js';

const LOG_PORT = 10;
const KAFKA_PORT = 5;

/** A command of a `console` block, and the lines below it. */
const STEP = /^\$ (.*)\n((?:[^$].*\n)*)/gm;

/** In a page's output, `…` stands for any text, and a line of only `…` for any number of lines. */
const patternOf = (shown: string): RegExp => {
  const lines = shown.split('\n').filter(Boolean);
  const escaped = (line: string): string => line.replace(/[.*+?^${}()|[\]\\]/g, '\\$&').replaceAll('…', '.*');
  return new RegExp(`^${lines.map((line) => (line === '…' ? '(.*\n)*' : `${escaped(line)}\n`)).join('')}$`);
};

export interface StartedNode {
  readonly basePort: number;
  restart(): Promise<void>;
}

/** Runs the commands of an operator's pages in an empty folder. The pages' machines become blocks of ports on loopback. */
export class OperatorShell {
  private readonly folder = mkdtempSync(join(tmpdir(), 'tideline-manual-'));
  private readonly stops: (() => Promise<unknown>)[] = [];
  /** The node that `--join` names, and that stands for an external Kafka. */
  first: StartedNode | null = null;

  constructor() {
    mkdirSync(join(this.folder, 'bin'));
    const program = `#!/bin/sh\nexec '${process.execPath}' '${resolve(TIDELINE)}' "$@"\n`;
    writeFileSync(join(this.folder, 'bin', 'tideline'), program, { mode: 0o755 });
  }

  /** Runs a line `tideline start …` until its node is ready. */
  async start(line: string, env: Readonly<Record<string, string>> = {}): Promise<StartedNode> {
    const { basePort, release } = await reservePorts(1);
    const firstPort = this.first?.basePort ?? basePort;
    const [, ...words] = line
      .split('#')[0]
      .trim()
      .replace(/--bind \S+/, '--bind 127.0.0.1')
      .replace(/--join \S+/, `--join 127.0.0.1:${firstPort + LOG_PORT}`)
      .replace(/--kafka \S+/, `--kafka 127.0.0.1:${firstPort + KAFKA_PORT}`)
      .split(' ');
    const own = { TIDELINE_BASE_PORT: String(basePort), TIDELINE_DATA_DIR: `node-${basePort}` };
    const launch = (): TestProcess =>
      new TestProcess([process.execPath, resolve(TIDELINE), ...words], { cwd: this.folder, env: { ...own, ...env } });
    const isReady = (): Promise<boolean> => isReadyAt(`http://127.0.0.1:${basePort}`);
    let running = launch();
    this.stops.push(() => running.stop('SIGKILL').then(release));
    await running.until(isReady);
    const restart = async (): Promise<void> => {
      expect(await running.stop()).toBe(0);
      running = launch();
      await running.until(isReady);
    };
    this.first ??= { basePort, restart };
    return { basePort, restart };
  }

  /** Runs each `$ command` of a block against a node, and expects it to succeed and to print the lines below it. */
  async type({ code }: Block, { basePort }: StartedNode = this.first!): Promise<void> {
    const env = {
      PATH: join(this.folder, 'bin') + delimiter + process.env['PATH'],
      TIDELINE_ADDRESS: `127.0.0.1:${basePort + 1}`,
    };
    const local = (text: string): string =>
      text
        .replace(/(?:localhost|10\.0\.0\.\d):740(\d)/g, (_, port: string) => `127.0.0.1:${basePort + Number(port)}`)
        .replaceAll('-p 7403', `-p ${basePort + 3}`)
        .replaceAll('localhost:9092', `127.0.0.1:${this.first!.basePort + KAFKA_PORT}`)
        .replaceAll('/mnt/', `${this.folder}/`);
    const steps = [...local(code).matchAll(STEP)];
    expect(steps).not.toEqual([]);
    let exported = '';
    for (const [, command, shown] of steps) {
      // An address that was not replaced would reach a server that is not the test's.
      expect(command).not.toMatch(/localhost|10\.0\.0\.|\b74\d\d\b/);
      if (command.startsWith('export ')) exported += `${command}\n`;
      const options = { cwd: this.folder, env };
      const { stdout } = await promisify(execFile)('bash', ['-o', 'pipefail', '-c', exported + command], options);
      const printed = stdout.replace(/[^\n]$/, '$&\n');
      if (shown !== '') expect([command, printed]).toEqual([command, expect.stringMatching(patternOf(shown))]);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.stops.map((stop) => stop()));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
