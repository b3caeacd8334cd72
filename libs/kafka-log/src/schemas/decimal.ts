/** Postgres allows 16,383 digits behind the point. A larger scale would only make a huge text. */
const SCALE_MAX = 16_383;

/**
 * Returns the digits of a decimal as Avro, Kafka Connect and Confluent's Protobuf store it: a big-endian integer in two's complement,
 * divided by 10^scale. It is text, because a reader of JSON would round a number. @throws RangeError for an absurd scale
 */
export const decimalText = (unscaled: Buffer, scale: number): string => {
  if (!Number.isInteger(scale) || Math.abs(scale) > SCALE_MAX) throw new RangeError(`a decimal of scale ${scale}`);
  const value = BigInt.asIntN(8 * unscaled.length, BigInt(`0x0${unscaled.toString('hex')}`));
  if (scale <= 0) return String(value * 10n ** BigInt(-scale));
  const digits = String(value < 0 ? -value : value).padStart(scale + 1, '0');
  return `${value < 0 ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
};

/** A double keeps this many digits, so a longer number may have lost some on its way. */
const NUMBER_DIGITS_MAX = 15;

interface DecimalType {
  readonly precision: number;
  readonly scale: number;
  /** The number of bytes. Without it, the decimal takes as few as it needs. */
  readonly size?: number | undefined;
}

/** Returns the bytes that `decimalText` reads as this text or number, or null if the type cannot hold it exactly. */
export const unscaledOf = (value: unknown, { precision, scale, size }: DecimalType): Buffer | null => {
  const isExact =
    typeof value === 'string' || (typeof value === 'number' && Number(value.toPrecision(NUMBER_DIGITS_MAX)) === value);
  const parts = isExact ? /^(-?)(\d{1,1000})(?:\.(\d{1,1000}))?(?:e([+-]?\d{1,3}))?$/i.exec(String(value)) : null;
  if (parts === null || Math.abs(scale) > SCALE_MAX) return null;
  const [, sign, whole, fraction = '', exponent = '0'] = parts;
  const shift = scale + Number(exponent) - fraction.length;
  const [digits, factor] = [BigInt(whole + fraction), 10n ** BigInt(Math.abs(shift))];
  const magnitude = shift < 0 ? digits / factor : digits * factor;
  if ((shift < 0 && digits % factor !== 0n) || String(magnitude).length > precision) return null;
  const unscaled = sign === '' ? magnitude : -magnitude;
  const length = size ?? (magnitude.toString(2).length >> 3) + 1;
  if (BigInt.asIntN(8 * length, unscaled) !== unscaled) return null;
  const hex = BigInt.asUintN(8 * length, unscaled).toString(16);
  return Buffer.from(hex.padStart(2 * length, '0'), 'hex');
};

/** Returns the places that a decimal text or number has behind its point, as Java's `BigDecimal` counts them. */
export const scaleOf = (value: unknown): number => {
  const [, fraction = '', exponent = '0'] = /^-?\d+(?:\.(\d+))?(?:e([+-]?\d{1,3}))?$/i.exec(String(value)) ?? [];
  return fraction.length - Number(exponent);
};

/** The name of Debezium's struct for a NUMERIC column without a fixed scale. */
export const VARIABLE_SCALE_DECIMAL = 'io.debezium.data.VariableScaleDecimal';

/** Returns the digits of a struct that has a decimal's `scale`, and its `value` in Base64. */
export const decimalOfStruct = (struct: unknown): string => {
  const { scale, value } = struct as { readonly scale: number; readonly value: string };
  return decimalText(Buffer.from(value, 'base64'), scale);
};
