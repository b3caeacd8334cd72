/**
 * Stands for a declaration's code wherever that runs. Unlike the parts of a `CodeKey`, it has nothing of a machine or an environment, so
 * that processes can compare it. Snapshots store it: if its hashes are made in another way, they need fields with new names.
 */
export interface CodePrint {
  /** Changes with all that the declaration reaches: its code, the declarations of its topics, and packages. */
  readonly whole: string;
  /** False if the code reaches something that no hash covers, such as node:fs. */
  readonly isComplete: boolean;
  /**
   * Covers only the code that makes a view's states, or a topic's `upgrade` and `at`. It leaves out schemas, other views, and options such
   * as `version`. It is null if that code is unknown, as in a view that a package exports, or in a bundle of 0.6.0.
   */
  readonly own: string | null;
  /** How the view reads each of its declared topics, by the topic's name. A topic's print has the topic itself. */
  readonly topics: Readonly<Record<string, TopicPrint>>;
}

export interface TopicPrint {
  /** Covers `upgrade` and `at`. */
  readonly code: string;
  /** Covers the defaults, transforms and coercions of each field, by its path. It is empty for a field that has none. */
  readonly fields: Readonly<Record<string, string>>;
}

/** A field that only one schema has is new or removed. Neither changes what a handler has got from the other fields. */
const readsAlike = (before: TopicPrint, after: TopicPrint): boolean =>
  before.code === after.code &&
  Object.entries(before.fields).every(([path, hash]) => (after.fields[path] ?? hash) === hash);

/** A change is `harmless` if the events that were counted before would give the same states. If that is unknown, it is `code`. */
export const codeChangeOf = (before: CodePrint, after: CodePrint): 'none' | 'harmless' | 'code' => {
  if (before.whole === after.whole) return 'none';
  if (before.own === null || before.own !== after.own) return 'code';
  const isAlike = Object.entries(before.topics).every(
    ([name, topic]) => !Object.hasOwn(after.topics, name) || readsAlike(topic, after.topics[name]),
  );
  return isAlike ? 'harmless' : 'code';
};
