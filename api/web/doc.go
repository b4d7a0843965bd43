// Package web serves HTTP: the dashboard, metrics, health checks and load balancer checks.
package web
