// Package top shows a cluster on a terminal, as it is and as it changes. It gives no orders.
package top
