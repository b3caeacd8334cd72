import { LimitedLines, type Clock } from '#kernel';
import type { Defect } from './host-events.js';

const MESSAGE_CHARS_MAX = 500;

/** Logs one line for each command on which a data type failed, however often the command is applied. */
export class DefectLog {
  private readonly lines: LimitedLines;

  constructor(clock: Clock, write: (line: string) => void) {
    this.lines = new LimitedLines(clock, write, (count) => `data types failed on ${count} commands more`);
  }

  add({ view, partition, name, offset, error }: Defect): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.lines.add(
      `${view}/${partition}/${offset}/${name}`,
      `the data type of ${name} failed at offset ${offset} of view ${view}, partition ${partition}; the command had no effect: ` +
        text.slice(0, MESSAGE_CHARS_MAX),
    );
  }
}
