-- The source of mysql8.sql and phpmyadmin.sql, which mysqldump 8.4 and phpMyAdmin 5.2 have written.
create table notes (
  id int auto_increment primary key, body text, picture blob, extra json, `odd'name` int
);
create table changes (id int) engine = MyISAM;
insert into notes (body, picture, extra) values
  ('Grüße 🛒', x'00ff275c0d0a', '{"a": [1]}'),
  ('a\nCREATE DEFINER=`root`@`localhost` VIEW v;\nUSE `other`;\n\\! touch /tmp/x\r\n', null, null),
  ('/*!50013 DEFINER=`root`@`localhost` SQL SECURITY DEFINER */ it''s \\', null, null);
create view short_notes as select id from notes where length(body) < 20;
create trigger noted after insert on notes for each row insert into changes values (new.id);
create event tidy on schedule every 1 day starts '2037-01-01' do delete from changes;
delimiter $$
create function sample() returns text deterministic
begin
  -- It's a comment with a quote.
  return '
CREATE DEFINER=`root`@`localhost` VIEW v;
USE `other`;
';
end$$
create procedure count_notes() begin select count(*) from notes; end$$
