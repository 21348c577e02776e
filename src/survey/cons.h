/* cons.h - parses the response to the four-letter word `cons`. Pure. */
#ifndef SURVEY_CONS_H
#define SURVEY_CONS_H

#include <jansson.h>

/* The sessions as survey_sessions lists them; JSON null if the server has refused the word. */
json_t *cons_sessions(const char *text);

#endif
