import type { ClusterAdmin } from '#command-log';
import { LEVEL_OF, RELEASES_TOPIC } from '#kernel';
import type { Platform } from '#platform';
import type { DeclaredTopics } from '#views';

/** The first look comes when the nodes have reported themselves. */
const FIRST_LOOK_MS = 3_000;
const LOOK_EVERY_MS = 30_000;

/** Warns when other nodes declare topics that this gateway does not, since its clients can then write anything to them. */
export class UncheckedTopics {
  private said = '';
  private cancel: (() => void) | null = null;

  constructor(
    private readonly cluster: ClusterAdmin,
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
    const { cluster, declared } = this;
    if (cluster.describe().level < LEVEL_OF.declaredTopics) return;
    if (!this.platform.options.deploys && cluster.describe().topics.some(({ name }) => name === RELEASES_TOPIC))
      return this.say(
        'the cluster has releases, and this process takes none, so it checks writes by its own files or not at all. Start it with --deploys',
      );
    const all = await cluster.controller.checkedTopics();
    const names = all
      .filter((name) => !declared.byName.has(name))
      .toSorted()
      .join(', ');
    this.say(
      names &&
        `writes through this process are not checked for topics that other nodes declare: ${names}. Give it the same --views`,
    );
  }

  private say(line: string): void {
    if (line !== '' && line !== this.said) this.warn(line);
    this.said = line;
  }
}
