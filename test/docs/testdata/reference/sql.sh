chains() {
	expect query "create table employees (id int, boss int); insert into employees values (1, null), (2, 1), (3, 2);
		$(take) select * from chains order by 1" <<-'END'
		id,path
		1,{1}
		2,"{1,2}"
		3,"{1,2,3}"
	END
}
