import { Catch, HttpException, Logger, type ArgumentsHost } from '@nestjs/common';
import { BaseExceptionFilter } from '@nestjs/core';
import { TidelineError } from 'tideline';

const answer = (status: number, ...body: string[]) => new HttpException({ errors: { body } }, status);

const answerTo = (error: HttpException | TidelineError): Error => {
  if (error instanceof HttpException) {
    const { message = error.message } = error.getResponse() as { message?: string | string[] };
    return answer(error.getStatus(), ...[message].flat());
  }
  if (error.code === 'not-unique') return answer(422, `${error.details.field} is taken`);
  if (error.code === 'invalid-value') return answer(422, error.message);
  // The article was deleted while the request ran.
  if (error.code === 'missing-parent') return answer(404, 'Not Found');
  if (!error.retriable) return error;
  Logger.warn(error.message, 'Tideline');
  return answer(503, 'Service Unavailable');
};

/** Gives errors the form of the API's specification. */
@Catch(HttpException, TidelineError)
export class ErrorsFilter extends BaseExceptionFilter {
  override catch(error: HttpException | TidelineError, host: ArgumentsHost): void {
    super.catch(answerTo(error), host);
  }
}
