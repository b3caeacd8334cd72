import { KEY_BYTES_MAX } from '#kernel';
import type { SortedBytes } from '#maps';
import type { FieldForms } from './field-test.js';
import { NULL_FORM, foldedForm, formEndIn, formOfKey, textAbove } from './fields.js';
import { hasItemWith, within, type ItemRange, type QueryPlan } from './index-plan.js';
import type { RowIndex } from './row-index.js';
import type { SortOrder } from './sort-order.js';
import { KEY_FIELD } from './where.js';
import { ITEM_BYTES_MAX, cutForItems } from './field-index.js';

/** Returns false to end the walk. */
type Visitor = (item: string) => boolean;

/** Returns false if the visitor has ended the walk. */
export const walkRange = (
  items: SortedBytes,
  { low, high }: ItemRange,
  descending: boolean,
  visit: Visitor,
): boolean => {
  let goesOn = true;
  if (descending) items.walkDown(high, (item) => item >= low && (goesOn = visit(item)));
  else items.walk(low, (item) => item < high && (goesOn = visit(item)));
  return goesOn;
};

/** The item that a search looks at. One reader serves all items of a walk, since a search may pass 200,000. */
export class ItemReader implements FieldForms {
  key = '';
  private readonly fields: readonly string[];
  private readonly forms: string[] = [];
  private folded: Map<string, string> | null = null;

  /** Without an index, an item is a key. */
  constructor(private readonly index: RowIndex | null) {
    this.fields = index?.fields ?? [];
  }

  read(item: string): void {
    let start = 0;
    for (let i = 0; i < this.fields.length; i++) this.forms[i] = item.slice(start, (start = formEndIn(item, start)));
    this.key = item.slice(start);
    this.folded = null;
  }

  readonly formOf = (field: string): string =>
    field === KEY_FIELD ? formOfKey(this.key) : this.forms[this.fields.indexOf(field)];

  formsOf(field: string, ignoresCase: boolean): readonly string[] {
    if (!ignoresCase) return [this.formOf(field)];
    const folded = (this.folded ??= new Map<string, string>());
    if (!folded.has(field)) folded.set(field, foldedForm(this.formOf(field)));
    return [folded.get(field)!];
  }

  /** A row has an item for each combination of its lists' elements. So it has an element if the index has this item with that element. */
  has(field: string, form: string): boolean {
    const { index, forms, key } = this;
    if (this.formOf(field) === form) return true;
    if (form.length > ITEM_BYTES_MAX) return false;
    const at = this.fields.indexOf(field);
    return index !== null && index.listRows[at] > 0 && index.items.has(forms.with(at, form).join('') + key);
  }
}

/**
 * Walks the ranges of an ordered plan in the query's order, from a cursor on. An index has all its fields ascending, with null first. For
 * another order, such as `[['priority', 'desc'], 'due']`, the walk seeks the priorities one by one, downwards, and walks upwards within each.
 */
export class OrderedWalk {
  /** The cursor's forms are cut, since they are joined with the prefix of each range. */
  private readonly after: { readonly forms: readonly string[]; readonly key: string } | null;
  /** From this sort key on, the query's order is that of the index or its reverse. */
  private readonly straightFrom: number;
  private readonly straightDown: boolean;

  constructor(
    private readonly items: SortedBytes,
    private readonly plan: QueryPlan,
    private readonly order: SortOrder,
    after: string | null,
  ) {
    const parts = after === null ? null : order.partsOf(after);
    this.after = parts && { forms: parts.forms.map(cutForItems), key: parts.key };
    const keys = order.keys.slice(0, plan.sorted);
    const down = (this.straightDown = plan.hasTail ? keys.at(-1)!.descending : order.tiesDescending);
    this.straightFrom = 1 + keys.findLastIndex((key) => key.descending !== down || key.isNullGreatest);
  }

  /** Whether an item is its range's prefix and its row's place, so that ranks can skip an offset. */
  get isStraight(): boolean {
    return this.straightFrom === 0 && !this.plan.hasTail;
  }

  /** Returns the part of a range that a straight walk reaches behind the cursor. */
  behindCursor(range: ItemRange): ItemRange {
    const { after, straightFrom, straightDown, plan } = this;
    if (after === null) return range;
    const head = range.prefix + after.forms.slice(straightFrom, plan.sorted).join('');
    // The rest of an overlong key counts only if an item has its beginning.
    const start = after.key.slice(0, KEY_BYTES_MAX);
    const key = after.key.length > start.length && hasItemWith(this.items, head + start) ? after.key : start;
    // With a tail, any row with the cursor's values may follow it. NUL makes the least text above an item.
    if (straightDown) return within(range, '', plan.hasTail ? (textAbove(head) ?? range.high) : head + key);
    return within(range, plan.hasTail ? head : `${head}${key}\0`, range.high);
  }

  walk(range: ItemRange, visit: Visitor): void {
    this.walkFrom(0, range, this.after !== null, visit);
  }

  /** The range's prefix ends with the forms of the first `depth` sort keys. If they are those of the cursor, the cursor lies within it. */
  private walkFrom(depth: number, range: ItemRange, hasCursor: boolean, visit: Visitor): boolean {
    const { items, after } = this;
    if (depth === this.straightFrom)
      return walkRange(items, hasCursor ? this.behindCursor(range) : range, this.straightDown, visit);
    const { prefix } = range;
    const { descending } = this.order.keys[depth];
    const cursor = hasCursor ? prefix + after!.forms[depth] : null;
    for (let rest of this.partsOf(range, depth, cursor))
      for (;;) {
        let group = '';
        walkRange(items, rest, descending, (item) => ((group = item.slice(0, formEndIn(item, prefix.length))), false));
        if (group === '') break;
        // If only the place of null has kept the walk from being straight, the values behind the cursor's need no seeks.
        if (depth + 1 === this.straightFrom && descending === this.straightDown && group !== cursor) {
          if (walkRange(items, rest, descending, visit)) break;
          return false;
        }
        const end = textAbove(group)!;
        if (!this.walkFrom(depth + 1, { prefix: group, low: group, high: end }, group === cursor, visit)) return false;
        rest = descending ? within(rest, '', group) : within(rest, end, rest.high);
      }
    return true;
  }

  /** Returns the parts of a range in the order of one sort key, without what precedes the cursor's value. Null may be a part of its own. */
  private partsOf(range: ItemRange, depth: number, cursor: string | null): ItemRange[] {
    const { descending, isNullGreatest } = this.order.keys[depth];
    const nulls = range.prefix + NULL_FORM;
    const values = textAbove(nulls)!;
    const ascending = isNullGreatest ? [within(range, values, range.high), within(range, '', values)] : [range];
    const parts = descending ? ascending.reverse() : ascending;
    if (cursor === null) return parts;
    const [first, ...later] = parts.slice(isNullGreatest && (cursor === nulls) !== descending ? 1 : 0);
    const behind = descending ? within(first, '', textAbove(cursor) ?? first.high) : within(first, cursor, first.high);
    return [behind, ...later];
  }
}
