/** Logs each problem when it appears, and again only if it has been absent in between. */
export class ProblemLog {
  private logged: ReadonlyMap<string, string> = new Map();

  constructor(
    private readonly warn: (line: string) => void,
    /** Texts with the same key are the same problem. */
    private readonly keyOf = (text: string): string => text,
  ) {}

  /** Takes the texts of all problems that exist now. */
  update(texts: readonly string[]): void {
    const present = new Map(texts.map((text) => [this.keyOf(text), text]));
    for (const [key, text] of present) if (!this.logged.has(key)) this.warn(text);
    this.logged = present;
  }
}
