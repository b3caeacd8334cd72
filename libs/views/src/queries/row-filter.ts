import { FieldTest, type FieldForms } from './field-test.js';
import { fieldIn, foldedForm, formOfKey, formsOf } from './fields.js';
import { KEY_FIELD, isValueList, keysOfWhere, partsOfWhere, type CheckedWhere } from './where.js';

/** Returns a text with one character for each of its bytes. */
export const bytesOf = (text: string): string => Buffer.from(text).toString('latin1');

/** The fields of a parsed row. Several alternatives may ask for one long text, so each form is computed once. */
class RowForms implements FieldForms {
  private readonly exact = new Map<string, readonly string[]>();
  private folded: Map<string, readonly string[]> | undefined;

  constructor(
    private readonly key: string,
    private readonly row: unknown,
  ) {}

  formsOf(field: string, ignoresCase: boolean): readonly string[] {
    const known = ignoresCase ? (this.folded ??= new Map<string, readonly string[]>()) : this.exact;
    let forms = known.get(field);
    if (forms !== undefined) return forms;
    if (ignoresCase) forms = this.formsOf(field, false).map(foldedForm);
    else forms = field === KEY_FIELD ? [formOfKey(this.key)] : formsOf(fieldIn(this.row, field));
    known.set(field, forms);
    return forms;
  }

  has(field: string, form: string): boolean {
    return this.formsOf(field, false).includes(form);
  }
}

/** A `where` that is ready to test rows. All its tests must hold, and one of its alternatives. Keys have one character for each byte. */
export class RowFilter {
  private constructor(
    readonly tests: readonly FieldTest[],
    /** Null if there is no `or`. */
    readonly alternatives: readonly RowFilter[] | null,
    /** The only keys that can match; null if the filter does not list them. */
    readonly keys: ReadonlySet<string> | null,
  ) {}

  static of(where: CheckedWhere): RowFilter {
    const { conditions, alternatives } = partsOfWhere(where);
    // An empty list matches nothing, so the query needs no index.
    const keys = conditions.some(([, each]) => isValueList(each) && each.length === 0) ? [] : keysOfWhere(where);
    return new RowFilter(
      conditions.map(([field, condition]) => new FieldTest(field, condition)),
      alternatives?.map((each) => RowFilter.of(each)) ?? null,
      keys && new Set(keys.map(bytesOf)),
    );
  }

  /** The tests of the filter and of all its alternatives. */
  get allTests(): FieldTest[] {
    return [...this.tests, ...(this.alternatives ?? []).flatMap(({ allTests }) => allTests)];
  }

  /** Filters without `or`, of which a row must pass one: `a and (b or c)` gives `a and b`, and `a and c`. */
  get branches(): RowFilter[] {
    if (this.alternatives === null) return [this];
    return this.alternatives
      .flatMap(({ branches }) => branches)
      .map(({ tests, keys }) => new RowFilter([...this.tests, ...tests], null, keys ?? this.keys));
  }

  /** Returns a filter with only some of this one's conditions. */
  only(tests: readonly FieldTest[], keepsAlternatives: boolean): RowFilter {
    return new RowFilter(tests, keepsAlternatives ? this.alternatives : null, this.keys);
  }

  matches(key: string, row: unknown): boolean {
    return this.holds(new RowForms(key, row));
  }

  holds(forms: FieldForms): boolean {
    for (const test of this.tests) if (!test.holds(forms)) return false;
    return this.alternatives?.some((alternative) => alternative.holds(forms)) ?? true;
  }
}
