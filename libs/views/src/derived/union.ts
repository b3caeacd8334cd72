import { Operator, type Sink, type TimedRow } from './operator.js';

/** Passes on the rows of two tables, and keeps nothing. A key is `0/` or `1/`, followed by the row's key in the first or the second table. */
export class Union extends Operator {
  override connect(): void {
    this.givesFormer = this.inputs.every(({ givesFormer }) => givesFormer);
    this.canGet = this.inputs.every(({ canGet }) => canGet);
    this.hasTableRows = this.inputs.every(({ hasTableRows }) => hasTableRows);
  }

  /** Returns the sink for the input with this number. */
  sinkOf(number: number): Sink {
    const wantsFormer = (): boolean => this.passesFormer;
    return {
      get wantsFormer() {
        return wantsFormer();
      },
      put: (key, row, time, former) => this.emit(`${number}/${key}`, row, time, former),
    };
  }

  override get(key: string): TimedRow | undefined {
    return this.inputOf(key)?.get(key.slice('0/'.length));
  }

  override wholeRowOf(key: string): unknown {
    return this.inputOf(key)?.wholeRowOf(key.slice('0/'.length));
  }

  private inputOf(key: string): Operator | undefined {
    return this.inputs.find((_, number) => key.startsWith(`${number}/`));
  }
}
