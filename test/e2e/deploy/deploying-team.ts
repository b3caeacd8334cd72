import { mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Cluster } from '#api';
import { callTideline } from '../../support/command-call.js';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';

const IMPORTS = "import { count, countDistinct, events, fold, sum, table, topic } from 'tideline/views';\n";
/** Copying and loading zod is most of a deploy's work, so a file that does not name `z` gets this schema in its place. */
const SCHEMA = `const schemaOf = (fits = () => true) =>
  ({ '~standard': { version: 1, vendor: 'test', validate: (value) => (fits(value) ? { value } : { issues: [{ message: 'unfit' }] }) } });\n`;

/** An application's folder, and the cluster that it is released to. */
export class DeployingTeam {
  readonly folder = mkdtempSync(join(tmpdir(), 'tideline-deploy-test-'));
  readonly file = join(this.folder, 'views.ts');
  cluster!: RealCluster;

  constructor() {
    symlinkSync(resolve('node_modules'), join(this.folder, 'node_modules'), 'junction');
  }

  /** Replaces the declarations in one step, as `--watch` may read them at any moment. */
  write(text: string): void {
    writeFileSync(
      join(this.folder, '.next'),
      IMPORTS + (/\bz\./.test(text) ? "import { z } from 'zod';\n" : SCHEMA) + text,
    );
    renameSync(join(this.folder, '.next'), this.file);
  }

  async start(given: Record<string, string> = {}, shape: Parameters<typeof startRealCluster>[0] = {}): Promise<void> {
    this.cluster = await startRealCluster({
      nodes: 1,
      ...shape,
      given: { deploys: 'true', durability: 'os', ...given },
    });
  }

  /** Restarts all nodes. `between` runs while they are down. */
  async restart(between: () => void = () => undefined): Promise<void> {
    await this.cluster.launcher.stop();
    between();
    await this.cluster.launcher.start();
  }

  async stop(): Promise<void> {
    await this.cluster?.stop();
    rmSync(this.folder, { recursive: true });
  }

  /** Returns all that the command has printed, and its exit code. */
  async run(...words: string[]): Promise<string> {
    const { stdout, stderr, code } = await callTideline(['-a', this.cluster.addresses.join(), ...words]);
    return `${stderr}${stdout}exit ${code}`;
  }

  deploy(text: string, ...options: string[]): Promise<string> {
    this.write(text);
    return this.run('deploy', this.file, ...options);
  }

  /** Returns the answer's JSON, which is the problem if the call fails. */
  // oxlint-disable-next-line typescript/no-explicit-any -- Each test knows the form of its answers.
  async ask(path: string, { method = 'GET', body = undefined as unknown, node = 0 } = {}): Promise<any> {
    const sent =
      body === undefined ? {} : { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    const text = await (
      await fetch(`${this.cluster.launcher.gateways[node].url}/v1/${path}`, { method, ...sent })
    ).text();
    return text === '' ? null : JSON.parse(text);
  }

  get(view: string, key: string, node = 0): Promise<unknown> {
    return this.ask(`views/${view}/entries/${key}`, { node });
  }

  append(topic: string, ...records: object[]): Promise<unknown> {
    return this.ask(`topics/${topic}/records`, { method: 'POST', body: { records } });
  }

  /** Returns the values of a topic's records, once it has this many. */
  async valuesOf(topic: string, count: number): Promise<unknown[]> {
    let values: unknown[] = [];
    await untilTrue(`${count} records in ${topic}`, async () => {
      const { records } = await this.ask(`topics/${topic}/records?from=earliest`);
      values = records.map(({ value }: { value: unknown }) => value);
      return values.length >= count;
    });
    return values;
  }

  async problems(): Promise<string[]> {
    const { problems } = (await this.ask('cluster')) as Cluster;
    return problems.map(({ code, detail }) => `${code}: ${detail}`);
  }

  async untilNoProblem(): Promise<void> {
    let problems: string[] = [];
    await untilTrue('a status without problems', async () => (problems = await this.problems()).length === 0).catch(
      (cause: unknown) => {
        throw new Error(problems.join('\n'), { cause });
      },
    );
  }
}

/** Matches the output of a deploy that has succeeded, and has said these things in this order. */
export const served = (...texts: string[]): RegExp =>
  new RegExp(`${texts.map((text) => RegExp.escape(text)).join('.*')}.*serves\\nexit 0$`, 's');

/** Matches the output of a command that has failed, and has said these things in any order. */
export const refused = (...texts: string[]): RegExp =>
  new RegExp(`^${texts.map((text) => `(?=.*${RegExp.escape(text)})`).join('')}.*exit 1$`, 's');
