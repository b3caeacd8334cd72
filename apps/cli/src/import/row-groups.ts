const DONE = -1;

/**
 * Yields the ids from `first` to `last` in groups, so that a row needs only rows of its own group and of earlier ones. A row keeps its place
 * unless an earlier row needs it. A group has several rows only if they need each other, and lists them in ascending order.
 *
 * The groups are the strongly connected components of the needs, found by Gabow's path-based search. The search keeps its own stack, since
 * a chain of rows may be as long as the file. It takes four bytes for each row, and some more for each row of the longest chain.
 */
export function* rowGroups(
  { first, last }: { readonly first: number; readonly last: number },
  neededBy: (id: number, after: number) => number | null,
): Generator<number[], void, undefined> {
  /** Each row's place in `open`, from 1. It is 0 before the search has reached the row. */
  const places = new Int32Array(last + 1);
  /** The rows that were reached, and whose group is not complete. */
  const open: number[] = [];
  /** The places in `open` at which a group may still begin. */
  const starts: number[] = [];
  /** The rows whose needs are being followed, and the last need that each has followed. */
  const [path, followed]: number[][] = [[], []];
  const reach = (id: number): void => {
    places[id] = open.push(id);
    starts.push(open.length);
    path.push(id);
    followed.push(-1);
  };
  for (let root = first; root <= last; root++) {
    if (places[root] === 0) reach(root);
    while (path.length > 0) {
      const id = path.at(-1)!;
      const needed = neededBy(id, followed.pop()!);
      if (needed !== null) {
        followed.push(needed);
        if (places[needed] === 0) reach(needed);
        else if (places[needed] !== DONE) while (starts.at(-1)! > places[needed]) starts.pop();
        continue;
      }
      path.pop();
      if (starts.at(-1) !== places[id]) continue;
      const group = open.splice(starts.pop()! - 1);
      for (const member of group) places[member] = DONE;
      yield group.sort((a, b) => a - b);
    }
  }
}
