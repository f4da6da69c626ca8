-- Expressions whose results must equal those of Postgres, separated by semicolons. See postgres_test.go.
-- Literals and precedence
E'a\tb\\\'\101\x41\u00e4\uD83D\uDE00\q'; $$it's$$ || $x$a$$b$x$; 1 /* a /* b */ */ + 2; "a" + A; 'a\b'
1.50::text; 1e3::text; 1.5e-3::text; .5 + 5.; 0.1 + 0.2 = 0.3; 99999999999999999999 + a; -9223372036854775808 % -1
-2 ^ 2; 2 ^ 3 ^ 2; 2 * 3 ^ 2; 'a' || 1 + 2; 1 | 2 & 4; 1 << 2 + 1; ~a + 1; @ a - 9; |/ 16 + 9; +a; -2.5::int; a<-1
not a = 1 is null; a = 1 is true; p = a in (1, 2); p = s like 'a%'; p = not p; a between 1 and 3 = p; a isnull; a notnull
a between symmetric 3 and n; a not between symmetric n and 0; a between asymmetric 0 and n
p is true; p is not true; p is false; p is not false; p is unknown; p is not unknown
a is distinct from n; s is not distinct from 'a'; a is distinct from null; null is distinct from null; d is distinct from x
case (a) when 1 then 'one' when -1 then 'minus' end; case -a when 1 then 1 else 2.5 end; case when p then 1 when a > 0 then '2' else '3' end
(a, n) = (1, 1); (a, n) <> (1, 2); (a, n) < (3, 0); row(a, n, s) >= row(1, 2, 'b'); (a, s) in ((1, 'a'), (3, null))
(a, s) is null; (a, s) is not null; (a, n) is distinct from (1, null); (a, n) between (0, 0) and (3, 1)
-- String literals adopt a type
a = '3'; '1' + a; d > '1.005'; x * '2'; r = '0.1'; r = 0.1; p = 'yes'; p and 't'; b = '\x61'; a in ('1', '3'); a in ('1.5', 3.0)
coalesce(a, '0'); coalesce(d, '0.125'); nullif(a, '1'); greatest(a, '2'); a between '1' and '3'; left(s, '2'); sqrt('4'); a = 'x'; a + '1.5'
-- Casts
2.5::int; d::int; x::int; x::bigint; a::int; a::smallint; a::int8; s::int; p::int; n::bool; s::bool; 'of'::bool; 'o'::bool; int '7'
x::real; a::real; d::real; s::real; s::float8; r::double precision; x::float(10); r + r; r * 2; r * 0.5; -r; abs(r); coalesce(r, d); coalesce(r, x)
x::numeric(30, 20); r::numeric(20, 10); d::numeric(4, 1); d::numeric(3); s::numeric(10, 2); a::numeric::text; '1.250'::numeric::text
'1e-50'::numeric(5, 2); round(r::numeric, 2); d * 1.5::float8
x::text; r::text; d::text; p::text; b::text; (-x)::text; (-0.0)::text; 1e15::float8::text; 1e14::float8::text; 1e6::real::text
s::varchar(2); a::character varying(1); s::bytea; '\x00ff'::bytea; 'a\\\001'::bytea
-- Numbers
7 / 2; a / n; a % n; a / 60.0; d / n; 1 / d; d % 0.7; d * d; a * 0.908; a > 1.5; d <= 2.5; 1.5 < d; d = -2.5; x / n; x * x; x / 0; x - x
1234567890123456789012345678.5 / 12345678901234567890.25; mod(a, n); mod(d, 2); a & n; a | n; a # n; a << n; a >> n
round(x); round(d); round(a); round(d, 1); round(d, 4)::text; round(d, -1); round(d, n); round(a, -1); round(a, 2)::text
trunc(x); trunc(d); trunc(d, 1); floor(x); floor(d); floor(n) / 2; ceil(x); ceil(d); ceiling(r); abs(a); abs(d); abs(x)
sign(a); sign(d); sign(x); sqrt(x); cbrt(x); ln(x); exp(x); exp(-a); log(x); log10(a); floor(log(1000)); log(2, d)::float8
power(x, n); power(a, x); pow(x, 0.5); sqrt(d)::float8; sin(r); cos(n); tan(n); asin(x); acos(x); atan(x); atan2(a, n); degrees(r); radians(n); pi()
nullif(a, 1.0) / 2; nullif(a, x); greatest(a, d); least(x, d, a); coalesce(a, d)
-- Strings
lower(s); upper(s); initcap(s); reverse(s); length(s); length(b); char_length(s); octet_length(s); ascii(s); chr(n + 1)
trim(s); btrim(s, 'a '); trim(both 'a' from s); trim(leading from s); trim(trailing 'c' from s); trim(from s); trim('a' from s); rtrim(s, 'bc')
substring(s, n); substring(s, n, 3); substring(s from 2 for n); substring(s for 2); substr(s, -1, 4); substring(b, 2, 1); left(s, n); right(s, n)
position('b' in s); strpos(s, ''); overlay(s placing 'XY' from n); overlay(s placing 'X' from 2 for n); replace(s, '', 'x'); translate(s, 'abÄ', 'x日')
split_part(s, ',', n); split_part(s, '', n); split_part('aaa', 'aa', -1); repeat(s, n); lpad(s, n); lpad(s, 8, 'äb'); rpad(s, 8, 'xyz'); rpad(s, 8, '')
concat(s, a, p, d, x, b); concat_ws(s, a, null, p); s || p; a || s; s || x; b || b; b || 'a'; starts_with(s, 'a'); s ^@ 'a'
s like 'a\_b%'; s like '%\\%'; s like 'a!_%' escape '!'; s like '%\%' escape ''; s not ilike 'ä%'; s like s; s ~~ '_'; s !~~* 'A%'; s like 'a_b'
s similar to '(a|b)%'; s not similar to '[a-c,]+'; s similar to 'a.b%'; s similar to '%\d{2}%'; s similar to 'a#_%' escape '#'
s ~ '^a.b'; s ~* 'ABC'; s !~ '\d'; s !~* 'A'; regexp_like(s, '^B', 'in'); regexp_count(s, 'a*'); regexp_substr(s, '\d+')
substring(s from '\d+'); substring(s, 'a(.)'); regexp_replace(s, '[a-c]', '#'); regexp_replace(s, '([A-C])(x)?', '<\1\2\&\\\3$1\q>', 'gi')
s ~ '^\w+ \w+$'; s ~* '\yAAB\y'; substring(s from 'a|ab|abc'); substring(s from '(.*?)\d+'); s ~ '(.)\1'; s ~ '(?<=a)b(?!c)'
regexp_count(s, '\w', n); regexp_count(s, 'A*', 3, 'i'); regexp_count(s, '', 5); regexp_like(s, 'a \. b # dot', 'x')
regexp_substr(s, '\w', 2); regexp_substr(s, '\w', 1, n); regexp_substr(s, '(A)|(B)', 1, 2, 'i', 2); regexp_substr(s, '.', 1, 1, '', n)
regexp_instr(s, '\w+'); regexp_instr(s, '\w', n); regexp_instr(s, '^.|l', 2, 1, 1); regexp_instr(s, '.', 1, 2, n)
regexp_instr(s, '(\w)(X)?(.)', 1, 1, 1, 'i', n); regexp_replace(s, '\w', '#', n); regexp_replace(s, '\w', '<\&>', 2, n)
regexp_replace(s, '[A-C]', '#', 1, 2, 'gi'); substring(s similar '%#"[ab]+#"%' escape '#'); s similar to '[]a%]%'
regexp_replace(s, 'a*', '-', 'g'); regexp_replace(s, '^\s*|\s*$', '|', 'g'); regexp_replace(s, '', '-', 'g')
(regexp_match(s, '(a)(x)?(.*)'))[3]; (regexp_match(s, '(a)(x)?'))[2]; (regexp_match(s, 'B.', 'i'))[1]
array_to_string(regexp_split_to_array(s, ','), '|'); array_to_string(regexp_split_to_array(s, '\s*'), '|')
a = any(array[1, n]); s not like all(array['a%', '%2']); (array[a, 5, 6])[2:]::text
md5(s); md5(b); sha256(b); sha256('a\\'); encode(b, 'hex'); encode(b, 'escape'); encode(convert_to(repeat(s, 19), 'UTF8'), 'base64')
decode(s, 'hex'); decode(s, 'base64'); decode(s, 'escape'); convert_from(b, 'utf-8'); convert_from(b, 'LATIN1'); convert_to(s, 'latin1')
