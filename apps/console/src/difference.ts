export interface Line {
  readonly kind: 'same' | 'added' | 'removed';
  readonly text: string;
}

/** Longer texts are shown one after the other, since the cost of comparing is the product of their line counts. */
const LINES_MAX = 2000;

/** Compares two texts line by line, by their longest common subsequence. */
export const difference = (before: string, after: string): readonly Line[] => {
  const a = before.split('\n');
  const b = after.split('\n');
  const all = (lines: readonly string[], kind: Line['kind']): Line[] => lines.map((text) => ({ kind, text }));
  if (a.length > LINES_MAX || b.length > LINES_MAX) return [...all(a, 'removed'), ...all(b, 'added')];
  const width = b.length + 1;
  // Length of the longest common subsequence of what follows line i of `a` and line j of `b`.
  const common = new Uint16Array((a.length + 1) * width);
  for (let i = a.length - 1; i >= 0; i--)
    for (let j = b.length - 1; j >= 0; j--)
      common[i * width + j] =
        a[i] === b[j]
          ? common[(i + 1) * width + j + 1] + 1
          : Math.max(common[(i + 1) * width + j], common[i * width + j + 1]);
  const lines: Line[] = [];
  let i = 0;
  let j = 0;
  while (i < a.length || j < b.length) {
    if (i < a.length && j < b.length && a[i] === b[j]) {
      lines.push({ kind: 'same', text: a[i++] });
      j++;
    } else if (j === b.length || (i < a.length && common[(i + 1) * width + j] >= common[i * width + j + 1]))
      lines.push({ kind: 'removed', text: a[i++] });
    else lines.push({ kind: 'added', text: b[j++] });
  }
  return lines;
};
