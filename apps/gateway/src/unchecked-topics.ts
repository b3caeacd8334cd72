import type { ClusterAdmin, LogPorts } from '#command-log';
import { LEVEL_OF, RELEASES_TOPIC } from '#kernel';
import type { Platform } from '#platform';
import type { DeclaredTopics } from '#views';

/** The first look comes when the nodes have reported themselves. */
const FIRST_LOOK_MS = 3_000;
const LOOK_EVERY_MS = 10_000;

/**
 * Warns when other nodes declare topics that this gateway does not, since its clients can then write anything to them. A separate gateway
 * also tells the cluster its code, so that the status reports one that has missed a release.
 */
export class UncheckedTopics {
  private said = '';
  /** The topics that other nodes declared at the last look, and this process did not. */
  private unchecked: readonly string[] = [];
  private cancel: (() => void) | null = null;

  constructor(
    private readonly ports: { readonly cluster: ClusterAdmin; readonly beats: LogPorts['beats'] },
    private readonly declared: DeclaredTopics,
    private readonly platform: Platform,
    private readonly warn: (line: string) => void,
  ) {}

  onModuleInit(): void {
    this.lookAfter(FIRST_LOOK_MS);
    this.platform.stop.at('services', () => this.cancel?.());
  }

  private lookAfter(ms: number): void {
    this.cancel = this.platform.machine.scheduler.after(ms, () => {
      this.lookAfter(LOOK_EVERY_MS);
      // If the cluster does not answer, the next look follows.
      this.look().catch(() => undefined);
    });
  }

  private async look(): Promise<void> {
    const { cluster, beats } = this.ports;
    const { deploys, advertiseHost, httpPort } = this.platform.options;
    const { level, topics } = cluster.describe();
    if (level < LEVEL_OF.declaredTopics) return;
    const missesReleases = !deploys && topics.some(({ name }) => name === RELEASES_TOPIC);
    // The status compares only the topics that a process names. An empty hash differs from every other, so the lack is reported too.
    const lacked = missesReleases ? this.unchecked.map((name) => ({ kind: 'topic' as const, name, hash: '' })) : [];
    // A process with `--deploys` has the serving release or takes no writes, and its code may change before the next look.
    const code = deploys ? [] : [...this.declared.servedCode, ...lacked];
    const all = await cluster.controller.checkedTopics(
      beats ? {} : { gateway: { address: `${advertiseHost}:${httpPort}`, code } },
    );
    this.unchecked = all.filter((name) => !this.declared.byName.has(name)).toSorted();
    const names = this.unchecked.join(', ');
    const remedy = missesReleases ? 'Start it with --deploys' : 'Give it the same --views';
    this.say(
      names && `writes through this process are not checked for topics that other nodes declare: ${names}. ${remedy}`,
    );
  }

  private say(line: string): void {
    if (line !== '' && line !== this.said) this.warn(line);
    this.said = line;
  }
}
