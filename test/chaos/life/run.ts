import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { SeededRng } from '#kernel';
import { freeBasePort } from '../../support/free-ports.js';
import type { Findings } from '../final-checks.js';
import type { Sleeper } from '../sleeper.js';
import { Verdicts, counts } from '../verdicts.js';
import { compareReaders, eventually } from './agreement.js';
import { Application, PARTS } from './application.js';
import { CHORES, TRIMMED_TOPICS } from './chores.js';
import { Journal } from './journal.js';
import { MACHINES, Operator } from './operator.js';
import { ReadinessWatch } from './readiness-watch.js';

/** A run of at least so many minutes ends with a restore of the whole cluster. */
const WHOLE_RESTORE_MINUTES_MIN = 5;
/** The time for which the application runs before its first chore and after its last. */
const CALM_MS = 2_000;
const CHORE_MS_MAX = 5 * 60_000;

export interface LifeOptions {
  readonly minutes: number;
  readonly seed: number;
  /** Only the chores whose names contain this text are done. */
  readonly only: string;
  readonly keep: boolean;
}

class LifeRun {
  readonly verdicts = new Verdicts();
  private readonly journal: Journal;

  constructor(
    private readonly options: LifeOptions,
    private readonly operator: Operator,
    private readonly sleeper: Sleeper,
  ) {
    this.journal = operator.journal;
  }

  async run(): Promise<void> {
    const { operator, options, journal, verdicts } = this;
    await operator.startAll();
    for (const topic of PARTS.flatMap(({ topics = [] }) => topics)) await operator.tideline(`topic create ${topic}`);
    await this.live(this.schedule());
    if (options.minutes >= WHOLE_RESTORE_MINUTES_MIN && options.only === '' && this.goesOn) await this.restoreCluster();
    console.log(
      `\ncalls   ${counts(journal.calls)}\nerrors  ${counts(journal.errors)}\nchores  ${counts(journal.chores)}\n`,
    );
    verdicts.report(
      'every chore succeeded, no error was unannounced, and two nodes were always ready',
      journal.problems,
    );
  }

  private get goesOn(): boolean {
    return !this.sleeper.stopped && this.journal.problems.length + this.verdicts.problems === 0;
  }

  /** Yields the chores in shuffled rounds until the time is over. The first round is always completed. */
  private *schedule(): Generator<string> {
    const names = Object.keys(CHORES).filter((name) => name.includes(this.options.only));
    const untilMs = performance.now() + this.options.minutes * 60_000;
    yield* this.operator.shuffled(names);
    for (;;) {
      for (const name of this.operator.shuffled(names)) {
        if (performance.now() >= untilMs) return;
        yield name;
      }
    }
  }

  /** Runs the application during the chores, and then compares every reader with the model. */
  private async live(chores: Iterable<string>): Promise<void> {
    const { operator, journal, verdicts } = this;
    const { nodes, model } = operator;
    const watch = new ReadinessWatch(operator, journal);
    const app = await Application.start({ nodes, model, journal, rng: new SeededRng(operator.rng.nextU32()) });
    app.startWriting();
    await pause(CALM_MS);
    for (const name of chores) {
      if (!this.goesOn) break;
      await this.doChore(name, () => CHORES[name](operator));
    }
    await pause(CALM_MS);
    await app.stopWriting();
    for (const [reader, findings] of await compareReaders(app, operator.nodes, operator.release))
      verdicts.report(`${reader} agrees with the model`, findings);
    if (journal.chores.has('changed retention'))
      verdicts.report('the logs with a retention are trimmed', await eventually(() => this.untrimmed(app)));
    verdicts.report('the status has no problem', await eventually(() => this.statusProblems()));
    await Promise.all([app.close(), watch.stop()]);
  }

  private async doChore(name: string, chore: () => Promise<void>): Promise<void> {
    const { journal } = this;
    journal.say(name);
    journal.chore = name;
    const overdue = pause(CHORE_MS_MAX, null, { ref: false }).then(() => Promise.reject(new Error('it does not end')));
    await Promise.race([chore(), overdue]).catch((error: Error) => journal.problem(error.message));
    journal.chore = '';
    journal.count('chores', name);
  }

  /** Follows the restore with Compose in docs/backup.md. The application then starts again, and lives through two further chores. */
  private async restoreCluster(): Promise<void> {
    const { operator } = this;
    await this.doChore('restored cluster', async () => {
      const backup = await operator.backUp();
      await Promise.all(operator.nodes.map((node) => node.stop()));
      await operator.restore(backup, operator.nodes);
      operator.model = backup.model;
    });
    if (this.goesOn) await this.live(['rolling restart', 'replaced disk']);
  }

  private async untrimmed({ client }: Application): Promise<Findings> {
    const extents = await Promise.all(TRIMMED_TOPICS.map((topic) => client.extent(topic)));
    return TRIMMED_TOPICS.filter((_, i) => extents[i].firstOffset <= 1);
  }

  /** A burst of bad events fixes `balances` under its version, which the status reports until the next restart (docs/changing.md#versions). */
  private async statusProblems(): Promise<Findings> {
    const { problems } = await this.operator.ask<Cluster>('cluster status');
    const isFixed = this.operator.release.format > 0;
    return problems
      .filter(({ code, detail }) => !(isFixed && code === 'view-code-changed' && detail.includes('view balances ')))
      .map(({ detail }) => detail);
  }
}

/** Resolves with the number of failed checks. */
export const runLife = async (options: LifeOptions, sleeper: Sleeper, say: (text: string) => void): Promise<number> => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-life-'));
  say(`seed ${options.seed}, ${options.minutes} minutes from ${new Date().toISOString()}, data in ${folder}`);
  const operator = new Operator(folder, await freeBasePort(MACHINES), new Journal(say), new SeededRng(options.seed));
  const killAll = (): Promise<unknown> => Promise.all(operator.machines.map((machine) => machine.kill()));
  process.once('exit', () => void killAll());
  // This would end an application's process. A client library can cause it.
  process.on('unhandledRejection', (error: Error) => operator.journal.problem(`nothing handles ${error.stack}`));
  const run = new LifeRun(options, operator, sleeper);
  await run.run().catch((error: Error) => run.verdicts.report('the run came to its end', [String(error.stack)]));
  await killAll();
  if (run.verdicts.problems > 0 || options.keep) console.log(`data and logs are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  return run.verdicts.problems;
};
