package operator

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// maxNamedWaiters is how many waiting jobs the row of a device names.
const maxNamedWaiters = 2

func newDevicesCommand(a *cli.App) *cobra.Command {
	r := &pb.ListDevicesRequest{}
	var pages cli.Pages
	cmd := &cobra.Command{
		Use:   "devices",
		Short: "List the devices with their labels, state and holder",
		Args:  cmdline.NoArgs,
		Long: "List the devices of the inventory. HOST is the node of the holder, or else the nodes that\ncan reach the device.\n\n" +
			sidecarHelp + "\nIt then lists the devices that this node may acquire, and names no waiting job.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			printDevices := func(conn grpc.ClientConnInterface) error {
				list, err := cli.ReadPages(cmd.Context(), pages, r, pb.NewDeviceServiceClient(conn).ListDevices)
				if err != nil {
					return err
				}
				if cli.Empty(list) && r.GetScope() == "" && r.GetLabels() == "" {
					a.Say("you can see no device; the inventory is under `devices` in the configuration of the authority")
				}
				return a.PrintList(pages, list, func(g *show.Grid) { writeDeviceRows(g, list.GetDevices()) })
			}
			return askAuthorityOrSidecar(a, printDevices, printDevices)
		},
	}
	cmd.Flags().StringVar(&r.Scope, "scope", "", "only this device, or those that match a pattern such as 'acme/device:rack-*'")
	cmd.Flags().StringVar(&r.Labels, "any", "", "only devices with these `labels`, such as model=pixel8")
	pages.Flags(cmd, "devices")
	cli.ListsAnySite(cmd)
	return cmd
}

func writeDeviceRows(g *show.Grid, devices []*pb.Device) {
	g.Header("DEVICE", "LABELS", "STATE", "HOLDER", "HOST", "WHY", "FAILED JOBS")
	for _, d := range devices {
		var holders, hosts []string
		for _, l := range d.GetLeases() {
			holders, hosts = append(holders, formatDeviceHolder(d, l)), append(hosts, l.GetNode())
		}
		if len(hosts) == 0 {
			hosts = d.GetNodes()
		}
		labels, _ := device.NewLabels(d.GetLabels()) // the authority has checked them
		g.Row(d.GetScope(), string(labels), d.GetState(), strings.Join(holders, ", "), strings.Join(hosts, ", "), describeDevice(d), formatFailedJobs(d))
		for _, l := range d.GetLeases() {
			g.Job(l.GetOrigin())
		}
	}
}

// formatDeviceHolder names the holder of a lease, with the end of a loan.
func formatDeviceHolder(d *pb.Device, l *pb.Lease) string {
	isReleased := d.GetState() == "resetting" // the reset runs under the lease of the loan
	if l.GetPlannedEnd() == nil || isReleased {
		return show.Holder(l.GetHolder())
	}
	return show.Holder(l.GetHolder()) + " until " + show.When(l.GetPlannedEnd())
}

// formatFailedJobs is empty unless a recent job has failed, so that a flaky device stands out.
func formatFailedJobs(d *pb.Device) string {
	if d.GetRecentFailedJobs() == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d", d.GetRecentFailedJobs(), d.GetRecentJobs())
}

// describeDevice says why no job gets a device now, which of its ports are missing, and which jobs wait for it.
func describeDevice(d *pb.Device) string {
	var parts []string
	if d.GetReason() != "" {
		parts = append(parts, d.GetReason())
	}
	for _, path := range d.GetMissingPorts() {
		parts = append(parts, "its port "+path+" is missing")
	}
	if d.GetWaitingByName()+d.GetWaiting() > 0 {
		parts = append(parts, describeDeviceWaiters(d))
	}
	return strings.Join(parts, "; ")
}

func describeDeviceWaiters(d *pb.Device) string {
	text := fmt.Sprintf("waiting: %d", d.GetWaitingByName()+d.GetWaiting())
	waiters := slices.Concat(d.GetWaitersByName(), d.GetWaiters())
	for _, w := range waiters[:min(len(waiters), maxNamedWaiters)] {
		wanted := show.Yes(len(w.GetLabels()) > 0, "for "+strings.Join(w.GetLabels(), " and "), "by name")
		text += fmt.Sprintf(", %s %s", show.Holder(w.GetHolder()), wanted)
	}
	return text
}
