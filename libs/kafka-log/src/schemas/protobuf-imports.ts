/** Declares a message whose fields are numbered from 1 in the given order. */
const message = (name: string, fields: string, nested = ''): string => {
  const numbered = fields.split(', ').map((field, index) => `${field} = ${index + 1};`);
  return `message ${name} { ${numbered.join(' ')} ${nested} }`;
};

/** Declares an enum whose values are numbered from 0 in the given order. */
const enumOf = (name: string, values: string): string => {
  const numbered = values.split(' ').map((value, index) => `${value} = ${index};`);
  return `enum ${name} { ${numbered.join(' ')} }`;
};

const TIME = 'int32 hours, int32 minutes, int32 seconds, int32 nanos';
const DATE = 'int32 year, int32 month, int32 day';
const MONTHS = 'JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER';
const ADDRESS =
  'int32 revision, string region_code, string language_code, string postal_code, string sorting_code, string administrative_area, ' +
  'string locality, string sublocality, repeated string address_lines, repeated string recipients, string organization';

const GOOGLE_TYPES = [
  enumOf('CalendarPeriod', 'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR'),
  enumOf('DayOfWeek', 'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY'),
  enumOf('Month', `MONTH_UNSPECIFIED ${MONTHS}`),
  message('Color', 'float red, float green, float blue, google.protobuf.FloatValue alpha'),
  message('Date', DATE),
  message('DateTime', `${DATE}, ${TIME}, google.protobuf.Duration utc_offset, TimeZone time_zone`),
  message('Decimal', 'string value'),
  message('Expr', 'string expression, string title, string description, string location'),
  message('Fraction', 'int64 numerator, int64 denominator'),
  message('Interval', 'google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time'),
  message('LatLng', 'double latitude, double longitude'),
  message('LocalizedText', 'string text, string language_code'),
  message('Money', 'string currency_code, int64 units, int32 nanos'),
  message(
    'PhoneNumber',
    'string e164_number, ShortCode short_code, string extension',
    message('ShortCode', 'string region_code, string number'),
  ),
  message('PostalAddress', ADDRESS),
  message('Quaternion', 'double x, double y, double z, double w'),
  message('TimeOfDay', TIME),
  message('TimeZone', 'string id, string version'),
];

/** A schema imports descriptor.proto to declare options of its own. Options are not in records, so the messages need no fields. */
const OPTIONS = ['File', 'Message', 'Field', 'Oneof', 'Enum', 'EnumValue', 'Service', 'Method'].map(
  (kind) => `message ${kind}Options {}`,
);

/** The files that a schema registry has built in and names in no schema's references, by the beginning of their paths. */
export const BUILT_IN_IMPORTS: Readonly<Record<string, string>> = {
  'confluent/type/': `syntax = "proto3"; package confluent.type; ${message('Decimal', 'bytes value, uint32 precision, int32 scale')}`,
  'google/protobuf/descriptor.proto': `syntax = "proto3"; package google.protobuf; ${OPTIONS.join(' ')}`,
  'google/type/': `syntax = "proto3"; package google.type; import "google/protobuf/duration.proto";
    import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto"; ${GOOGLE_TYPES.join(' ')}`,
};
