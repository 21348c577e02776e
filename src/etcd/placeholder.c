/* placeholder.c - keeps the library non-empty until its first source file. */
