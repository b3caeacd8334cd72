export interface User {
  readonly name: string;
  readonly allow: readonly string[];
  /** The number of valid passwords, which is two during a rotation. */
  readonly passwords: number;
  readonly tokens: readonly { readonly id: string; readonly since: string; readonly lastUsed: string | null }[];
}

export interface UserList {
  readonly users: readonly User[];
}

export interface Token {
  readonly id: string;
  readonly token: string;
}
