import { OPTION_TABLE, camelCase, type OptionName } from './option-table.js';
import type { TidelineOptions } from './options.js';

export interface ListeningPort {
  readonly option: OptionName;
  readonly port: number;
  /** The option's help text, which says what the port serves. */
  readonly text: string;
}

/** Returns the ports that the app listens on: every option named `…-port` but `base-port`, which only moves the others. */
export const portsOf = (options: TidelineOptions): ListeningPort[] =>
  Object.entries(OPTION_TABLE)
    .filter(([option, { apps }]) => option.endsWith('-port') && option !== 'base-port' && apps.includes(options.app))
    .map(([option, { text }]) => ({
      option: option as OptionName,
      port: options[camelCase(option) as keyof TidelineOptions] as number,
      text,
    }));
