import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SeededRng } from '#kernel';
import { freeBasePort } from '../../support/free-ports.js';
import { hasPostgres, startPostgres } from '../../support/postgres-server.js';
import { launchShortLivedServers } from '../../support/short-life-flags.js';
import type { Sleeper } from '../sleeper.js';
import { Verdicts, counts } from '../verdicts.js';
import { CHORES, DEPLOY, deployFirst } from './chores.js';
import { RealDatabase, addFirstBikes } from './database.js';
import { Journal } from './journal.js';
import { Life } from './life.js';
import { MACHINES, Operator } from './operator.js';
import { realSite } from './real-site.js';
import { SHAPES, type Shape } from './shapes.js';

/** A run of at least so many minutes ends with a disaster, by default a restore of the whole cluster. */
const DISASTER_MINUTES_MIN = 5;
/** A writer's pause. The usual load fills two cores, so a quick run has less of it, and its restarts take less time. */
const TURN_MS = { usual: 100, quick: 400 };

export interface LifeOptions {
  readonly minutes: number;
  readonly seed: number;
  /** Only the chores whose names contain this text are done. Commas separate several texts. */
  readonly only: string;
  /** A name of `SHAPES`. */
  readonly shape: string;
  readonly quick: boolean;
  readonly keep: boolean;
}

export const choresNamed = (only: string): string[] =>
  Object.keys(CHORES).filter((name) => only.split(',').some((text) => name.includes(text)));

class LifeRun {
  readonly verdicts = new Verdicts();
  private readonly journal: Journal;
  private readonly life: Life;
  private readonly shape: Shape;

  constructor(
    private readonly options: LifeOptions,
    private readonly operator: Operator,
    private readonly sleeper: Sleeper,
  ) {
    this.journal = operator.journal;
    this.life = new Life(operator, this.verdicts);
    this.shape = SHAPES[options.shape];
  }

  async run(): Promise<void> {
    const { operator, options, journal, verdicts } = this;
    operator.takesDeploys = choresNamed(options.only).includes(DEPLOY);
    await addFirstBikes(operator.site.database);
    await this.shape.start(operator);
    await this.life.createTopics();
    await this.live(this.schedule());
    if (options.minutes >= DISASTER_MINUTES_MIN && options.only === '' && this.goesOn) await this.surviveDisaster();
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
    const names = choresNamed(this.options.only);
    const untilMs = performance.now() + this.options.minutes * 60_000;
    yield* Object.keys(this.shape.chores ?? {});
    yield* deployFirst(this.operator.shuffled(names));
    for (;;) {
      for (const name of this.operator.shuffled(names)) {
        if (performance.now() >= untilMs) return;
        yield name;
      }
    }
  }

  private live(chores: Iterable<string>): Promise<void> {
    return this.life.live(async () => {
      for (const name of chores) {
        if (!this.goesOn) break;
        await this.life.doChore(name, () => (this.shape.chores?.[name] ?? CHORES[name])(this.operator));
      }
    });
  }

  /** The application starts again after the disaster, and lives through two further chores. */
  private async surviveDisaster(): Promise<void> {
    const { name, recover } = this.shape.disaster;
    await this.life.doChore(name, () => recover(this.operator));
    if (this.goesOn) await this.live(['rolling restart', 'replaced disk']);
  }
}

/** Resolves with the number of failed checks. */
export const runLife = async (options: LifeOptions, sleeper: Sleeper, say: (text: string) => void): Promise<number> => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-life-'));
  say(`seed ${options.seed}, ${options.minutes} minutes from ${new Date().toISOString()}, data in ${folder}`);
  if (options.quick) launchShortLivedServers();
  const postgres = hasPostgres('the part `rentals` of the life')
    ? await startPostgres({ settings: { max_slot_wal_keep_size: '1GB' } })
    : null;
  const site = realSite({
    folder,
    basePort: await freeBasePort(MACHINES),
    turnMs: options.quick ? TURN_MS.quick : TURN_MS.usual,
    database: postgres && (await RealDatabase.create(postgres)),
    logins: SHAPES[options.shape].logins ?? null,
  });
  const operator = new Operator(site, new Journal(say), new SeededRng(options.seed));
  const killAll = (): Promise<unknown> => Promise.all(operator.machines.map((machine) => machine.kill()));
  process.once('exit', () => void killAll());
  // This would end an application's process. A client library can cause it.
  process.on('unhandledRejection', (error: Error) => operator.journal.problem(`nothing handles ${error.stack}`));
  const run = new LifeRun(options, operator, sleeper);
  await run.run().catch((error: Error) => run.verdicts.report('the run came to its end', [String(error.stack)]));
  await killAll();
  await postgres?.stop();
  if (run.verdicts.problems > 0 || options.keep) console.log(`data and logs are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  return run.verdicts.problems;
};
