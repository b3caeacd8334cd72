import { setTimeout as pause } from 'node:timers/promises';
import type { LoadedDeclarations, ReleaseLoader } from '#view-files';
import { printedFilesOf } from './printed-text.js';
import type { Simulation } from './simulation.js';

/** A real node first tries a release in a child process, which takes up to one of these times. */
const TRIAL_MS_MAX = [50, 600];

type Load = ReleaseLoader['load'];

/** Loads releases whose own archive is the text of a views file. It belongs to a machine, and keeps the texts through restarts. */
export class TextLoader implements ReleaseLoader {
  readonly whyRestartIsDue = null;
  private readonly texts = new Map<string, string>();

  constructor(private readonly simulation: Simulation) {}

  async load({ own }: Parameters<Load>[0], source?: Parameters<Load>[1]): Promise<LoadedDeclarations> {
    const { simulation, texts } = this;
    if (source !== undefined) {
      texts.set(own.hash, texts.get(own.hash) ?? String(await source(own)));
      await pause(simulation.upTo(simulation.pick(TRIAL_MS_MAX)));
    }
    const text = texts.get(own.hash);
    if (text === undefined) throw new Error('its files are missing');
    return printedFilesOf(text);
  }

  keepOnly({ own }: Parameters<Load>[0]): void {
    for (const hash of this.texts.keys()) if (hash !== own.hash) this.texts.delete(hash);
  }
}
