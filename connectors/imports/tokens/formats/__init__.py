"""The file formats of tokens, one module for each.

To support another vendor's file:

- A table with other headings: add them to `vocabulary/token_headings.toml`.
- A table without a header: add its columns to `headerless_lists`.
- Any other format: write a module with `recognizes` and `read`, such as `pam_oath`, and add it to `reading.FORMATS`.
  If it has one file for each user, also add it to `reading.PER_USER`.
"""
