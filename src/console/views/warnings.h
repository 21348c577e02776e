/* warnings.h - what an operator should know about a sample of the ensemble, and what to do about it. No I/O. */
#ifndef CONSOLE_WARNINGS_H
#define CONSOLE_WARNINGS_H

#include "sampler.h"

json_t *status_warnings(const struct samples *s); /* StatusWarning objects, the most severe first */

#endif
