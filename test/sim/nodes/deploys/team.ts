import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { untilTrue } from '../../../support/until-true.js';
import { runProgram } from '../command-line.js';
import { deployText, followAt } from '../deploy-command.js';
import type { SeededCluster } from '../seeded-cluster.js';
import { FLAWS, PARTS, textOf, type Edition, type Flaw, type Part } from './editions.js';
import type { Ledger } from './ledger.js';

const CANCEL_MS_MAX = 1_500;
const END_MS_MAX = 90_000;
/** The views of the trimmed topic. */
const CARRIED = ['meter', 'used'] as const;
const OF_USAGE: readonly Part[] = ['usage', ...CARRIED];
const PART_OF_FLAW: Readonly<Record<Flaw, readonly Part[]>> = {
  'throws when loaded': [],
  'projection throws': ['totals'],
  'derived view throws': ['revenue'],
  'stream throws': ['stream'],
  'view is missing': [],
  'states would be lost': CARRIED,
};

/** A team does one of these at a time. */
export const ACTIONS = ['change', 'bad release', 'cancel', 'rollback', 'two at once'] as const;
export type Action = (typeof ACTIONS)[number];

/** One run of the command, and what has come of it. */
export interface Attempt {
  readonly edition: Edition;
  /** The command's output if it has exited with 1; otherwise null. */
  readonly error: string | null;
}

/** Changes the code, and runs the commands. */
export class Team {
  readonly counts: Record<string, number> = {};
  /** Until `usage` is trimmed, it stays as it is with its views. Whether those keep their states would depend on the moment. */
  isTrimmed = false;

  constructor(
    private readonly cluster: SeededCluster,
    private readonly ledger: Ledger,
  ) {}

  private get addresses(): string[] {
    const { processes, simulation } = this.cluster;
    const first = Math.floor(simulation.upTo(processes.length));
    return [...processes.slice(first), ...processes.slice(0, first)].map(({ nativeAddress }) => nativeAddress);
  }

  private count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /** Returns the serving edition with about half of its parts changed. */
  private changed(flaw: Flaw | null = null): Edition {
    const { simulation } = this.cluster;
    const { served, offered } = this.ledger;
    const { marks, formerMeters } = served.at(-1)!;
    const free = PARTS.filter((part) => this.isTrimmed || !OF_USAGE.includes(part));
    const parts = free.filter((part) => simulation.upTo(2) < 1 || (flaw !== null && PART_OF_FLAW[flaw].includes(part)));
    const migrates = parts.includes('meter') && simulation.upTo(2) < 1;
    return {
      marks: { ...marks, ...Object.fromEntries(parts.map((part) => [part, offered.length])) },
      formerMeters: migrates ? [...formerMeters, marks.meter] : formerMeters,
      flaw,
    };
  }

  /** The edition before the serving one. The states of `meter` cannot go back across a migration, so that view then stays as it is. */
  private earlier(): Edition {
    const { served } = this.ledger;
    const [before, serving] = [served.at(-2) ?? served[0], served.at(-1)!];
    if (before.formerMeters.length === serving.formerMeters.length) return { ...before };
    return { ...serving, marks: { ...before.marks, meter: serving.marks.meter } };
  }

  private async deploy(edition: Edition): Promise<Attempt> {
    const { ledger, cluster, addresses } = this;
    const serving = ledger.served.at(-1)!;
    const migrates = edition.formerMeters.length > serving.formerMeters.length;
    const changed = CARRIED.filter((view) => edition.marks[view] !== serving.marks[view]);
    const keepStates = changed.filter(
      (view) => edition.flaw !== 'states would be lost' && !(migrates && view === 'meter'),
    );
    const message = String(ledger.offered.push(edition) - 1);
    cluster.simulation.note(`edition ${message} is deployed: ${JSON.stringify(edition)}`);
    const order = { text: textOf(edition), message, keepStates };
    const { code, stderr } = await runProgram(cluster.simulation, () => deployText(addresses, order));
    if (code !== 0) return { edition, error: stderr };
    ledger.confirm(edition);
    if (migrates) this.count('migrations');
    if (keepStates.length > 0) this.count('kept states');
    if (changed.length < CARRIED.length && edition.marks.usage !== serving.marks.usage) this.count('harmless changes');
    return { edition, error: null };
  }

  private async cancel(): Promise<void> {
    const { cluster } = this;
    await pause(cluster.simulation.upTo(CANCEL_MS_MAX));
    await cluster.tideline(cluster.simulation.pick(cluster.processes), 'deploy', '--cancel');
  }

  /** Resolves when the commands have ended. */
  async act(action: Action): Promise<Attempt[]> {
    const flaws = (Object.keys(FLAWS) as Flaw[]).filter((flaw) => this.isTrimmed || flaw !== 'states would be lost');
    const flaw = action === 'bad release' ? this.cluster.simulation.pick(flaws) : null;
    const attempts = [this.deploy(action === 'rollback' ? this.earlier() : this.changed(flaw))];
    if (action === 'two at once') attempts.push(this.deploy(this.changed()));
    if (action === 'cancel') await this.cancel();
    return Promise.all(attempts);
  }

  /** Checks that the release ends, and as it should. `excuses` match the reasons for which a sound one may be abandoned. */
  async judge(
    { edition, error }: Attempt,
    excuses: readonly RegExp[],
  ): Promise<'serves' | 'abandoned' | 'not proposed'> {
    const { ledger, cluster, addresses } = this;
    if (ledger.releaseOf(edition) === undefined) return 'not proposed';
    await untilTrue('the release to end', async () => ledger.releaseOf(edition)!.state !== 'staged', END_MS_MAX);
    const { state, why, proposal } = ledger.releaseOf(edition)!;
    if (state === 'abandoned') {
      const reasons = [...excuses, ...(edition.flaw === null ? [] : [FLAWS[edition.flaw]])];
      assert(
        reasons.some((reason) => reason.test(why)),
        `release ${proposal.number} is abandoned: ${why}`,
      );
      assert(error !== null, `the command has exited with 0, but release ${proposal.number} is abandoned`);
      return 'abandoned';
    }
    assert(edition.flaw === null, `release ${proposal.number} serves, although its flaw is: ${edition.flaw}`);
    assert.doesNotMatch(error ?? '', /serves, but fails|cannot be followed/);
    // A command that has lost the answer to its proposal is run again.
    const { code, stderr } = await runProgram(cluster.simulation, () => followAt(addresses, proposal.number));
    assert(code === 0, stderr);
    ledger.confirm(edition);
    return 'serves';
  }
}
