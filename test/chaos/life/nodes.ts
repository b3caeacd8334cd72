import type { Journal } from './journal.js';
import { PORTS, type NodeProcess, type Programs, type Site } from './site.js';

const PROBE_MS_MAX = 5_000;

export interface NodeSettings {
  /** The nodes of `--join`. */
  readonly join: readonly LifeNode[];
  /** The text of the file for `--views`. */
  readonly views: string;
  readonly memoryBytesMax: number;
  readonly takesDeploys: boolean;
}

/** One machine: its ports, its data directory, its copy of the views, and the node that runs there. */
export class LifeNode {
  private process: NodeProcess | null = null;
  /** True from the moment at which the operator stops, kills or removes the node until its next start. */
  isEndExpected = false;
  /** The programs and the further options of its next start. */
  programs: Programs = 'standalone';
  args: readonly string[] = [];

  constructor(
    readonly name: string,
    private readonly basePort: number,
    private readonly site: Site,
    private readonly journal: Journal,
  ) {}

  get dataDir(): string {
    return `${this.site.folder}/${this.name}`;
  }

  get httpAddress(): string {
    return this.addressAt(PORTS.http);
  }

  /** The HTTP address of each of its programs. */
  get httpAddresses(): string[] {
    const ports = this.programs === 'separate' ? [PORTS.http, PORTS.viewsHttp, PORTS.logHttp] : [PORTS.http];
    return ports.map((port) => this.addressAt(port));
  }

  get nativeAddress(): string {
    return this.addressAt(PORTS.native);
  }

  get redisAddress(): { readonly host: string; readonly port: number } {
    return { host: '127.0.0.1', port: this.basePort + PORTS.redis };
  }

  get kafkaAddress(): string {
    return this.addressAt(PORTS.kafka);
  }

  addressAt(port: number): string {
    return `127.0.0.1:${this.basePort + port}`;
  }

  start(settings: NodeSettings): void {
    const { name, basePort, programs, site } = this;
    const args = [
      `--base-port=${basePort}`,
      `--data-dir=${this.dataDir}`,
      `--memory-max=${settings.memoryBytesMax}`,
      ...this.args,
      ...(site.database === null ? [] : [`--postgres=${site.database.url}`]),
      ...(settings.takesDeploys ? ['--deploys'] : []),
      ...(settings.join.length > 0 ? [`--join=${settings.join.map((node) => node.addressAt(PORTS.log)).join()}`] : []),
    ];
    this.isEndExpected = false;
    this.process = site.launch({ name, basePort, args, views: settings.views, programs });
    void this.process.ended.then(
      (end) => this.isEndExpected || this.journal.problem(`${name} has ended by itself with ${end}`),
    );
  }

  /** Calls the REST API as the operator, with POST if there is a body. @throws (rejects) with the answer's text, unless it succeeds */
  async call<Body>(path: string, body?: object): Promise<Body> {
    const { user, password } = this.site.logins?.operator ?? {};
    const headers = {
      ...(user !== undefined && { authorization: `Basic ${btoa(`${user}:${password}`)}` }),
      ...(body && { 'content-type': 'application/json' }),
    };
    const answer = await fetch(`http://${this.httpAddress}${path}`, {
      headers,
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    });
    if (!answer.ok) throw new Error(await answer.text());
    return (await answer.json()) as Body;
  }

  /** Resolves with null if `/readyz` of each program answers 200, and otherwise with the reason. */
  async whyUnready(): Promise<string | null> {
    try {
      for (const address of this.httpAddresses) {
        const answer = await fetch(`http://${address}/readyz`, { signal: AbortSignal.timeout(PROBE_MS_MAX) });
        const text = await answer.text();
        if (!answer.ok) return `${this.name}: ${text}`;
      }
      return null;
    } catch (error) {
      return `${this.name}: ${(error as Error).message}`;
    }
  }

  /** Stops the process as a supervisor does. */
  stop(): Promise<void> {
    return this.endsWithZero(() => this.process!.stop());
  }

  /** Does something after which the process must end with 0, and waits for the end. */
  async endsWithZero(cause: () => Promise<unknown>): Promise<void> {
    this.isEndExpected = true;
    await cause();
    const end = await this.process!.ended;
    if (end !== 0) this.journal.problem(`${this.name} has ended with ${end}`);
  }

  /** The signal is sent before this returns. */
  async kill(): Promise<void> {
    this.isEndExpected = true;
    await this.process?.stop('SIGKILL');
  }

  emptyDisk(): void {
    this.site.emptyDisk(this.name);
  }
}
