import type { Journal } from './journal.js';
import type { NodeProcess, Site } from './site.js';

/** The distance of each port from a node's base port. */
export const PORTS = { http: 0, native: 1, nest: 2, redis: 3, grpc: 4, kafka: 5, log: 10 } as const;
const PROBE_MS_MAX = 5_000;

export interface NodeSettings {
  /** The nodes of `--join`. */
  readonly join: readonly LifeNode[];
  /** The text of the file for `--views`. */
  readonly views: string;
  readonly memoryBytesMax: number;
  readonly takesDeploys: boolean;
}

/** One machine: its ports, its data directory, its copy of the views, and the standalone node that runs there. */
export class LifeNode {
  private process: NodeProcess | null = null;
  /** True from the moment at which the operator stops, kills or removes the node until its next start. */
  isEndExpected = false;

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
    const { name, basePort } = this;
    const args = [
      `--base-port=${basePort}`,
      `--data-dir=${this.dataDir}`,
      `--memory-max=${settings.memoryBytesMax}`,
      ...(settings.takesDeploys ? ['--deploys'] : []),
      ...(settings.join.length > 0 ? [`--join=${settings.join.map((node) => node.addressAt(PORTS.log)).join()}`] : []),
    ];
    this.isEndExpected = false;
    this.process = this.site.launch({ name, basePort, args, views: settings.views });
    void this.process.ended.then(
      (end) => this.isEndExpected || this.journal.problem(`${name} has ended by itself with ${end}`),
    );
  }

  /** Resolves with null if `/readyz` answers 200, and otherwise with the reason. */
  async whyUnready(): Promise<string | null> {
    try {
      const answer = await fetch(`http://${this.httpAddress}/readyz`, { signal: AbortSignal.timeout(PROBE_MS_MAX) });
      const text = await answer.text();
      return answer.ok ? null : `${this.name}: ${text}`;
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
