declared() {
	cat >orders.jsonl <<-'END'
		{"id": "00000000-0000-0000-0000-000000000001", "price": 9.9, "email": "Ada@Example.com", "stage": "paid", "items": [{"sku": "tea", "quantity": 2}]}
	END
	take >job.sql
	expect result "SELECT id, price, stage, (items[1]).sku FROM orders
		WHERE email = 'ada@example.com' AND stage > 'new'" <<-'END'
		id,price,stage,sku
		00000000-0000-0000-0000-000000000001,9.90,paid,tea
	END
}
