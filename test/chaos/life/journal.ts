/** Further problems are most likely consequences of these. */
const PROBLEMS_MAX = 100;

/** What has happened in a run. */
export class Journal {
  /** The chore that the operator is doing; empty between two. */
  chore = '';
  readonly problems: string[] = [];
  readonly chores = new Map<string, number>();
  /** The application's calls that have succeeded, and its announced errors. */
  readonly calls = new Map<string, number>();
  readonly errors = new Map<string, number>();

  constructor(
    readonly say: (text: string) => void,
    private readonly onProblem?: (line: string) => void,
  ) {}

  problem(text: string): void {
    const line = this.chore === '' ? text : `${this.chore}: ${text}`;
    if (this.problems.includes(line) || this.problems.length >= PROBLEMS_MAX) return;
    this.say(`PROBLEM at ${new Date(Date.now()).toISOString()}, ${line}`);
    this.problems.push(line);
    this.onProblem?.(line);
  }

  count(what: 'chores' | 'calls' | 'errors', name: string): void {
    this[what].set(name, (this[what].get(name) ?? 0) + 1);
  }
}
