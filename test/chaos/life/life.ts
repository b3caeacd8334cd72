import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { SeededRng } from '#kernel';
import type { Findings } from '../final-checks.js';
import type { Verdicts } from '../verdicts.js';
import { compareReaders, eventually } from './agreement.js';
import { Application } from './application.js';
import { TRIMMED_TOPICS } from './chores.js';
import type { Operator } from './operator.js';
import { ReadinessWatch } from './readiness-watch.js';

/** The time for which the application runs before its first chore and after its last. */
const CALM_MS = 2_000;
const CHORE_MS_MAX = 5 * 60_000;

/** The course of a life at any site: the start, the chores beside the application, and the checks at the end. */
export class Life {
  constructor(
    private readonly operator: Operator,
    private readonly verdicts: Pick<Verdicts, 'report'>,
  ) {}

  async createTopics(): Promise<void> {
    const { operator } = this;
    for (const topic of operator.site.parts.flatMap(({ topics = [] }) => topics))
      await operator.tideline(`topic create ${topic}`);
  }

  /** Runs the application during the chores, and then compares every reader with the model. */
  async live(doChores: (app: Application) => Promise<void>): Promise<void> {
    const { operator, verdicts } = this;
    const { site, nodes, model, journal } = operator;
    const watch = new ReadinessWatch(operator, journal);
    const rng = new SeededRng(operator.rng.nextU32());
    const app = await Application.start({ site, nodes, model, journal, rng, releases: () => operator.releases });
    app.startWriting();
    await pause(CALM_MS);
    await doChores(app);
    await pause(CALM_MS);
    await app.stopWriting();
    for (const [reader, findings] of await compareReaders(app, operator.nodes, operator.release))
      verdicts.report(`${reader} agrees with the model`, findings);
    if (journal.chores.has('changed retention'))
      verdicts.report('the logs with a retention are trimmed', await eventually(() => this.untrimmed(app)));
    verdicts.report('the status has no problem', await eventually(() => this.statusProblems()));
    await Promise.all([app.close(), watch.stop()]);
  }

  async doChore(name: string, chore: () => Promise<void>): Promise<void> {
    const { journal } = this.operator;
    journal.say(name);
    journal.chore = name;
    const overdue = pause(CHORE_MS_MAX, null, { ref: false }).then(() => Promise.reject(new Error('it does not end')));
    await Promise.race([chore(), overdue]).catch((error: Error) => journal.problem(error.message));
    journal.chore = '';
    journal.count('chores', name);
  }

  private async untrimmed({ client }: Application): Promise<Findings> {
    const topics = this.operator.existing(TRIMMED_TOPICS);
    const extents = await Promise.all(topics.map((topic) => client.extent(topic)));
    return topics.filter((_, i) => extents[i].firstOffset <= 1);
  }

  /** A burst of bad events fixes `balances` under its version, which the status reports until that is raised (docs/rolling-restarts.md#raising-versions). */
  private async statusProblems(): Promise<Findings> {
    const { problems } = await this.operator.ask<Cluster>('cluster status');
    const isFixed = this.operator.release.format > 0 && !this.operator.hasDeployed;
    return problems
      .filter(({ code, detail }) => !(isFixed && code === 'view-code-changed' && detail.includes('view balances ')))
      .map(({ detail }) => detail);
  }
}
