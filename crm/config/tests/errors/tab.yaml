cluster: shop
heartbeat:
	deadtime: 1s
