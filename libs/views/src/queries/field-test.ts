import { textSearchFor } from '#kernel';
import { EMPTY_FORM, NULL_FORM, foldedForm, formOf, textAbove, textBytesOf, type FieldValue } from './fields.js';
import { COMPARISONS, isValueList, type CheckedCondition, type CheckedOperators } from './where.js';

/** The forms from `low` to before `high`. Null stands for no upper end. */
export interface FormSpan {
  readonly low: string;
  readonly high: string | null;
}

interface SoughtSpans {
  readonly spans: readonly FormSpan[];
  readonly areExact: boolean;
}

export const ALL_FORMS: FormSpan = { low: '', high: null };

export const commonSpanOf = (a: FormSpan, b: FormSpan): FormSpan => ({
  low: a.low > b.low ? a.low : b.low,
  high: a.high === null || (b.high !== null && b.high < a.high) ? b.high : a.high,
});

const isInSpan = (form: string, { low, high }: FormSpan): boolean => form >= low && (high === null || form < high);
const spanOfPrefix = (prefix: string): FormSpan => ({ low: prefix, high: textAbove(prefix) });
/** The forms of every value but null. A list is not empty if it has such an element. */
const ELEMENT_FORMS: FormSpan = { low: textAbove(NULL_FORM)!, high: EMPTY_FORM };

/** The fields of one row, or of one item of an index. */
export interface FieldForms {
  /** Returns the forms of a field's value, or of its elements. An item has only one element of a list. */
  formsOf(field: string, ignoresCase: boolean): readonly string[];
  /** Returns whether the field has this value or element. An item looks up the other items of its row. */
  has(field: string, form: string): boolean;
}

/** The most values of `all` and `not` that are looked up in an index for each item. */
const LOOKUPS_MAX = 8;

/**
 * The condition on one field. For a field that holds a list, its three parts ask different things:
 *
 *     all           each value is an element
 *     not           the negated condition does not hold
 *     the others    one element passes all of these. For `isEmpty`, an empty list has one element with a form of its own
 */
export class FieldTest {
  /** An element must have one of these forms; null if the condition lists no values. */
  private readonly values: ReadonlySet<string> | null = null;
  /** The bounds and the beginning that the element must have; null if there are none. */
  private readonly span: FormSpan | null = null;
  /** Tells whether a text passes `contains` and `endsWith`; null without these operators. */
  private readonly contained: ((text: string) => boolean) | null = null;
  private readonly all: readonly string[];
  private readonly negated: FieldTest | null = null;
  private readonly ignoresCase: boolean;
  /** The results of `spansOf`, for which each index, each branch of an `or` and each partition asks again. */
  private readonly knownSpans: [withoutLists?: SoughtSpans, withLists?: SoughtSpans] = [];

  constructor(
    readonly field: string,
    condition: CheckedCondition,
    inheritsIgnoring = false,
  ) {
    const operators: CheckedOperators = isValueList(condition) ? {} : condition;
    const { equals, not, startsWith, contains, endsWith, all = [], isEmpty, mode } = operators;
    const ignoresCase = (this.ignoresCase = inheritsIgnoring || mode !== undefined);
    const form = (value: FieldValue): string => (ignoresCase ? foldedForm(formOf(value)) : formOf(value));
    // `all` with one value says no more than that value, which an index counts faster.
    const isOneOfAll = all.length === 1 && Object.keys(operators).length === 1;
    const values = isValueList(condition) ? condition : isOneOfAll ? all : equals === undefined ? null : [equals];
    if (values !== null) this.values = new Set(values.map(form));
    const spans = COMPARISONS.flatMap((name) => {
      if (operators[name] === undefined) return [];
      const bound = form(operators[name]);
      const edge = name === 'gt' || name === 'lte' ? textAbove(bound)! : bound;
      // The first byte of a form is its type, and a bound matches no value of another type.
      return { ...spanOfPrefix(bound[0]), ...(name === 'gt' || name === 'gte' ? { low: edge } : { high: edge }) };
    });
    // The last two bytes of a text's form are its end.
    if (startsWith !== undefined) spans.push(spanOfPrefix(form(startsWith).slice(0, -2)));
    // The test treats the empty list as one wanted value, so that an index can also serve the fields that follow this one.
    if (isEmpty === true && values === null) this.values = new Set([EMPTY_FORM]);
    else if (isEmpty !== undefined) spans.push(isEmpty ? spanOfPrefix(EMPTY_FORM) : ELEMENT_FORMS);
    if (spans.length > 0) this.span = spans.reduce(commonSpanOf);
    if (contains !== undefined) this.contained = textSearchFor(textBytesOf(form(contains))!);
    if (endsWith !== undefined) {
      const { contained } = this;
      const end = textBytesOf(form(endsWith))!;
      this.contained = (text) => text.endsWith(end) && (contained?.(text) ?? true);
    }
    this.all = isOneOfAll ? [] : [...new Set(all.map(form))];
    if (not !== undefined) this.negated = new FieldTest(field, not, ignoresCase);
  }

  holds(row: FieldForms): boolean {
    const { field, ignoresCase, all, negated } = this;
    if (this.asksForElement && !row.formsOf(field, ignoresCase).some((form) => this.passes(form))) return false;
    if (ignoresCase || all.length > LOOKUPS_MAX ? !this.hasAll(row) : !all.every((form) => row.has(field, form)))
      return false;
    if (negated === null) return true;
    const excluded = negated.onlyValues;
    if (excluded === null || excluded.size > LOOKUPS_MAX) return !negated.holds(row);
    for (const form of excluded) if (row.has(field, form)) return false;
    return true;
  }

  private hasAll(row: FieldForms): boolean {
    if (this.all.length === 0) return true;
    const forms = new Set(row.formsOf(this.field, this.ignoresCase));
    return this.all.every((form) => forms.has(form));
  }

  private passes(form: string): boolean {
    const { values, span, contained } = this;
    if (values?.has(form) === false || (span !== null && !isInSpan(form, span))) return false;
    if (contained === null) return true;
    const text = textBytesOf(form);
    return text !== null && contained(text);
  }

  /** Whether a value, or one element of a list, must pass a test. */
  get asksForElement(): boolean {
    return this.values !== null || this.span !== null || this.contained !== null;
  }

  /** Whether the condition only excludes values, so that the spans between those are its matches. */
  get onlyExcludes(): boolean {
    return !this.asksForElement && this.all.length === 0 && (this.negated?.onlyValues ?? null) !== null;
  }

  /** Whether the condition searches within a text, for which no order of an index helps. */
  get searchesText(): boolean {
    return this.contained !== null || this.negated?.searchesText === true;
  }

  /** The number of other items that the condition looks up for each item, if its field holds lists. */
  get lookups(): number {
    return this.all.length + (this.negated === null ? 0 : (this.negated.onlyValues?.size ?? Infinity));
  }

  /** Whether an index's items decide the condition on a field that holds lists: it then holds for a row if it holds for one of its items. */
  get suitsItemsOfLists(): boolean {
    return this.lookups <= (this.ignoresCase ? 0 : LOOKUPS_MAX);
  }

  /** The forms of which every match has at least one; null if the condition names none. */
  get anyOf(): ReadonlySet<string> | null {
    return this.ignoresCase ? null : this.values;
  }

  /** The forms of which every match has each. */
  get allOf(): readonly string[] {
    return this.ignoresCase ? [] : this.all;
  }

  /** The forms of `anyOf` if the condition asks for nothing else, and otherwise null. */
  get onlyValues(): ReadonlySet<string> | null {
    const hasMore = this.span !== null || this.contained !== null || this.all.length > 0 || this.negated !== null;
    return hasMore ? null : this.anyOf;
  }

  /** Whether the condition has bounds that an index can seek. */
  get hasBounds(): boolean {
    return this.span !== null && !this.ignoresCase;
  }

  /**
   * Returns ascending spans in which every match has a form. They are exact if each row with a form in them matches. That is never so for
   * `not` on a field that holds lists, since another element may be the excluded one.
   */
  spansOf(hasLists: boolean): SoughtSpans {
    return (this.knownSpans[Number(hasLists)] ??= this.newSpans(hasLists));
  }

  private newSpans(hasLists: boolean): SoughtSpans {
    const { values, span, contained, all, negated } = this;
    if (this.ignoresCase) return { spans: [ALL_FORMS], areExact: false };
    const excluded = hasLists ? null : (negated?.onlyValues ?? null);
    const areExact = contained === null && all.length === 0 && (negated === null || excluded !== null);
    if (values !== null) {
      const forms = [...values].filter((form) => this.passes(form) && excluded?.has(form) !== true);
      return { spans: forms.sort().map(spanOfPrefix), areExact };
    }
    const holes = [...(excluded ?? [])].sort();
    const between = [...holes, null].map((high, i) => ({ low: i === 0 ? '' : textAbove(holes[i - 1])!, high }));
    return { spans: between.map((each) => commonSpanOf(each, span ?? ALL_FORMS)), areExact };
  }
}
