/** Collects what was found about partitions, with one sentence for all that have the same finding. */
export class Findings {
  private readonly names = new Map<string, string[]>();

  /** Null is no finding. */
  add(name: string, finding: string | null): void {
    if (finding === null) return;
    if (!this.names.has(finding)) this.names.set(finding, []);
    const names = this.names.get(finding)!;
    if (names.at(-1) !== name) names.push(name);
  }

  get sentences(): string[] {
    return [...this.names].map(
      ([finding, [first, ...more]]) => `${first}${more.length > 0 ? ` and ${more.length} more` : ''}: ${finding}`,
    );
  }
}
