package nodeapi

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

func newShedCounter(r prometheus.Registerer) prometheus.Counter {
	return promauto.With(r).NewCounter(prometheus.CounterOpts{
		Name: "forgeyard_node_connections_shed_total",
		Help: "Connections that were closed because too many handshakes were in progress.",
	})
}
