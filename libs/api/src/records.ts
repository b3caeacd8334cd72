/** A key or value that is not text or JSON comes in Base64 instead. */
export interface KeyAndValue {
  readonly key?: string | null;
  readonly keyBase64?: string;
  readonly value?: unknown;
  readonly valueBase64?: string;
  /** The content type of an entry. */
  readonly contentType?: string;
}

export interface LogRecord extends KeyAndValue {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly logTime: number;
  readonly headers?: Readonly<Record<string, unknown>>;
  readonly ttlMs?: number;
  readonly type?: string;
  readonly opBase64?: string;
  readonly outcome?: 'applied' | 'rejected' | 'unknown';
}

/** A page of a backward search, which has read `searched` of `total` offsets. */
export interface SearchProgress {
  readonly cursor: string | null;
  readonly searched: number;
  readonly total: number;
}

export interface SearchPage extends SearchProgress {
  readonly records: readonly LogRecord[];
}

/** One change of a key. */
export interface Version extends Pick<KeyAndValue, 'value' | 'valueBase64' | 'contentType'> {
  readonly offset: number;
  readonly logTime: number;
  readonly change: 'put' | 'touch' | 'delete' | 'none' | 'unknown';
  readonly command?: string;
  readonly user?: string;
  readonly expiresAt?: string;
}

export interface HistoryPage extends SearchProgress {
  readonly partition: number;
  readonly versions: readonly Version[];
  readonly logStartOffset: number;
}

/** This is the effect of a record on its view. A command that has failed on its entry has `code` and `message` in place of `result`. */
export interface RecordResult {
  readonly ok: boolean;
  readonly result?: unknown;
  readonly code?: string;
  readonly message?: string;
}

/** The answer to a transaction across topics. */
export interface Transacted {
  /** True if the group was past the consumed record, so that nothing was written. */
  readonly skipped: boolean;
  /** The results have the order of the commands. */
  readonly results: readonly (RecordResult & {
    readonly topic: string;
    readonly partition: number;
    readonly offset: number;
  })[];
}
