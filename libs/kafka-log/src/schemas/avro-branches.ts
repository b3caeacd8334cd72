import type { KafkaHeader } from '#kafka';
import { murmur2 } from '#kernel';

/**
 * JSON does not tell which branch of a union a value came from: the `long` 2^60 and bytes are texts, and the `double` 7.0 is 7. So the
 * decoder notes such branches in this header, streams keep headers, and the encoder takes the same branches again:
 *
 *     {"/amount":"long 51c7","/items/0/weight":"double 9e02"}       the value's path: its branch and a checksum of the value
 *
 * A stream may put another value at that path, which then lacks the checksum and goes by its JSON.
 */
export const BRANCHES_HEADER = 'tideline-avro-branches';
/** A record's headers have a limit, so a value with more notes than fit in this size loses the later ones. */
const HEADER_BYTES_MAX = 4096;

export interface BranchNote {
  path: string;
  readonly mark: string;
}

/** The marks of a value's noted branches, by their paths. */
export type Branches = Readonly<Record<string, unknown>>;

export const markOf = (branch: string, value: unknown): string =>
  `${branch} ${(murmur2(Buffer.from(String(value))) & 0xffff).toString(16)}`;

export const headerOfBranches = (notes: readonly BranchNote[]): Buffer => {
  const members: string[] = [];
  let bytes = 1;
  for (const { path, mark } of notes) {
    const member = `${JSON.stringify(path)}:${JSON.stringify(mark)}`;
    bytes += Buffer.byteLength(member) + 1;
    if (bytes > HEADER_BYTES_MAX) break;
    members.push(member);
  }
  return Buffer.from(`{${members.join()}}`);
};

/** Any writer can set the header, so one that is no JSON counts as absent. */
export const branchesIn = (headers: readonly KafkaHeader[]): Branches | null => {
  const header = headers.findLast(({ name }) => name === BRANCHES_HEADER)?.value;
  try {
    return header ? (JSON.parse(header.toString()) as Branches | null) : null;
  } catch {
    return null;
  }
};
